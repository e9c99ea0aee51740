---
# SPDX-License-Identifier: Apache-2.0
bugfixes:
  - patroni_cluster_info - the progress of a base backup was queried with the host's certificate, which the leader rejects for the ``rewinder`` user.
    As a result, ``status.yml`` showed no progress, and ``site.yml`` failed after ``patroni_start_timeout`` while the copy was still running.
    The new option ``monitor_cert`` selects the certificate.

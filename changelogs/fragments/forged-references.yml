---
# SPDX-License-Identifier: Apache-2.0
bugfixes:
  - all playbooks - reject a probe result, a fact or a variable that imitates a secret reference.
    A compromised host could use one to request files from the controller.
  - recover_secrets.yml - reject a PostgreSQL user name with a slash, with which a compromised host could create a file outside the secrets directory.

# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Fast failover: a short lease that the replicas grant to the primary, and the early release of the leader lock."""

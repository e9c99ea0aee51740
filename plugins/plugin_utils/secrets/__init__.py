# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Recovery of the cluster's secrets from service configuration files."""

# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""etcd client and management of members, users and keys."""

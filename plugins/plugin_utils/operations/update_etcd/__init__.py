# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Update the etcd members one at a time."""

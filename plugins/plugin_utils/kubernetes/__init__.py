# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Convert an inventory to Kubernetes manifests for CloudNativePG and a Valkey StatefulSet."""

# SPDX-License-Identifier: Apache-2.0
"""Real servers on the loopback interface, for tests that need no lab."""

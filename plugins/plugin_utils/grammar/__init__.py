# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""The grammar of every name, password and path that reaches a configuration file, a command or SQL."""

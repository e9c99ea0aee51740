# SPDX-License-Identifier: Apache-2.0 OR GPL-3.0-or-later
"""Code that runs only on the controller."""

from ..module_utils.bytecode import reduce_garbage_collection
from .ansible_adapter.importer import install_import_finder

# This is the collection's first code to run in ansible-playbook. Workers inherit both settings.
reduce_garbage_collection()
install_import_finder()

---
bugfixes:
  - valkey - the playbook became root on no host by itself, and stopped with "Permission denied" where the login user is not root.
  - rotate_passwords, destroy, remove_node, replace_node - tasks on the controller became root there where the inventory says
    ``ansible_become true``, since a variable beats the keyword ``become``.
  - all playbooks - ``strategy = free`` in an ansible.cfg no longer takes members out of lock-step.

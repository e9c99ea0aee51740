---
minor_changes:
  - reboot.yml - new playbook for rolling reboots. ``update.yml`` runs it with ``update_reboot=auto``, and ``status.yml`` lists the hosts that need one.
  - etcd_member - ``state=follower`` transfers the leadership to another member.

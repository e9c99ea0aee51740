---
# SPDX-License-Identifier: Apache-2.0
# Where the packages can't be had, the host keeps its release and its sources.
- name: Fetch the packages
  block:
    - name: Fetch the package lists
      ansible.builtin.apt:
        update_cache: true
        lock_timeout: 300

    - name: Fetch the packages
      ansible.builtin.command:
        argv: [apt-get, --yes, --option, DPkg::Lock::Timeout=300, --download-only, full-upgrade]
      changed_when: true
  rescue:
    - name: Point the package sources back
      holdfast.persistence._apt_release:
        former: "{{ __options.upgrade_to }}"
        release: "{{ __release.release }}"
      when: __release.release != __options.upgrade_to

    - name: Show why the packages can't be had
      ansible.builtin.fail:
        msg: "{{ ansible_failed_result.stderr | default('') or ansible_failed_result.msg | default('failed') }}"

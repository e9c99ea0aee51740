---
# SPDX-License-Identifier: Apache-2.0
# If the download fails, the host keeps its current release and package sources.
- name: Download the packages
  block:
    - name: Update the apt cache
      ansible.builtin.apt:
        update_cache: true
        lock_timeout: 300

    - name: Download the packages
      ansible.builtin.command:
        argv: [apt-get, --yes, --option, DPkg::Lock::Timeout=300, --download-only, full-upgrade]
      changed_when: true
  rescue:
    - name: Revert the package sources
      holdfast.persistence._apt_release:
        former: "{{ __options.upgrade_to }}"
        release: "{{ __release.release }}"
      when: __release.release != __options.upgrade_to

    - name: Report the download error
      ansible.builtin.fail:
        msg: "{{ ansible_failed_result.stderr | default('') or ansible_failed_result.msg | default('failed') }}"

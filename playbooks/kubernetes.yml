---
# SPDX-License-Identifier: Apache-2.0
# Generates Kubernetes manifests for the cluster on the controller, without contacting the hosts or Kubernetes.
- name: Validate playbook variables
  ansible.builtin.import_playbook: _common/validate.yml
  vars:
    __playbook: kubernetes

- name: Generate Kubernetes manifests
  hosts: "all{{ ['standalone', 'application', '__left_out'] | select('in', groups) | map('regex_replace', '^', ':!') | join }}"
  gather_facts: false
  strategy: ansible.builtin.linear
  tasks:
    - name: Write the manifests
      holdfast.persistence._kubernetes_manifests:
        options: "{{ __options }}"
      delegate_to: localhost
      vars:
        ansible_become: false
        ansible_connection: local
        ansible_python_interpreter: "{{ ansible_playbook_python }}"
      run_once: true
      register: __kubernetes

    - name: Show the command to apply the manifests
      ansible.builtin.debug:
        msg: "kubectl apply --server-side --filename {{ __kubernetes.directory }}"
      run_once: true

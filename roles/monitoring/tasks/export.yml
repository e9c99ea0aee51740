---
# SPDX-License-Identifier: Apache-2.0
- name: export | Write the files on the controller
  delegate_to: localhost
  run_once: true
  vars:
    ansible_become: false
  block:
    - name: export | Create the export directories
      ansible.builtin.file:
        path: "{{ item }}"
        state: directory
        mode: u=rwx
      loop: ["{{ cluster_plan.monitoring.export_dir }}", "{{ cluster_plan.monitoring.export_dir }}/dashboards"]
      register: __monitoring_export_directory

    - name: export | Export the scrape configuration and alerting rules
      ansible.builtin.copy:
        content: "{{ item.content }}"
        dest: "{{ cluster_plan.monitoring.export_dir }}/{{ item.name }}"
        mode: "0600"
      diff: false
      loop:
        - name: scrape.yml
          content: "{{ lookup('ansible.builtin.template', 'scrape.yml.j2', template_vars={'directory': '', 'pem': 'scraper.pem'}) }}"
        - name: alerts.yml
          content: "{{ lookup('ansible.builtin.template', 'alerts.yml.j2') }}"
      loop_control:
        label: "{{ item.name }}"
      # In check mode, the directory has not been created.
      when: not (ansible_check_mode and __monitoring_export_directory is changed)

    - name: export | Export the Grafana dashboards
      ansible.builtin.copy:
        content: "{{ item.content }}"
        dest: "{{ cluster_plan.monitoring.export_dir }}/dashboards/{{ item.path }}"
        mode: "0644"
      diff: false
      loop: "{{ query('holdfast.persistence.dashboards', 'grafana') }}"
      loop_control:
        label: "{{ item.path }}"
      when: not (ansible_check_mode and __monitoring_export_directory is changed)

    - name: export | Export the CA certificate and the Prometheus client certificate
      ansible.builtin.copy:
        # In check mode, the certificates may not have been issued yet.
        content: "{{ lookup('ansible.builtin.file', item, rstrip=false) if item is ansible.builtin.exists or not ansible_check_mode else '' }}"
        dest: "{{ cluster_plan.monitoring.export_dir }}/{{ item | basename }}"
        mode: "0600"
      diff: false
      loop:
        - "{{ cluster_plan.tls.dir }}/ca.crt"
        - "{{ cluster_plan.tls.dir }}/hosts/{{ cluster_plan.managed_hosts | first }}/scraper.pem"
      loop_control:
        label: "{{ item | basename }}"
      when: not (ansible_check_mode and __monitoring_export_directory is changed)

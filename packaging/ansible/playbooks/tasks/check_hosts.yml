---
- name: Stage lb.yml
  ansible.builtin.copy:
    src: "{{ config_dir }}/lb/lb.yml"
    dest: "{{ stage }}/lb.yml"
    mode: "0600"
  changed_when: false
  diff: false
  when: is_balancer and has_lb_file

- name: Check the system, and that Alertmanager and HAProxy have none of the ports
  ansible.builtin.command:
    argv: "{{ item.setup + ['--package', package_file, '--dry-run'] }}"
  loop:
    - {role: node, applies: "{{ is_node }}", setup: "{{ node_setup }}"}
    - {role: balancer, applies: "{{ is_balancer }}", setup: "{{ balancer_setup }}"}
  loop_control:
    label: "{{ item.role }}"
  register: host_check
  # The later steps check files that are not installed yet.
  failed_when: host_check.rc != 0 and 'result=host_checked' not in host_check.stdout_lines
  changed_when: false
  when: item.applies

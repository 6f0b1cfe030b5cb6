---
- name: Ask the node whether it is ready
  ansible.builtin.shell: "{{ ask_node }} --output=json"  # noqa: command-instead-of-shell
  register: own_report
  vars:
    report: "{{ own_report.stdout | default('{}', true) | from_json }}"
    is_ready: >-
      {{ report.members | default([]) | selectattr('name', 'eq', report.node | default(''))
      | selectattr('ready') | list | length > 0 }}
  until: is_ready
  retries: 30
  delay: 2
  failed_when: not is_ready
  changed_when: false

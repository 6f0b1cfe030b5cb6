---
- name: Show the changes
  ansible.builtin.debug:
    msg: "{{ tocsin_changes or 'No changes.' }}"
  vars:
    tocsin_changes: >-
      {{ (tocsin_node_plan.changes | default([]) + tocsin_lb_plan.changes | default([])) | unique }}
  changed_when: ansible_check_mode and tocsin_changes | length > 0

- name: Show what could not be checked
  ansible.builtin.debug:
    msg: >-
      Tocsin is not installed yet, so the configuration, its templates and the access to its files
      could not be checked. A real run checks them after it has installed the package.
  when:
    - ansible_check_mode
    - not (tocsin_node_plan if tocsin_is_node else tocsin_lb_plan).is_installed

- name: Show the result of config routes diff
  ansible.builtin.debug:
    msg: >-
      {{ tocsin_node_plans | map(attribute='routes', default='') | select | first
      | default('The routes could not be compared: ' ~ tocsin_reasons | unique | join('; ')) }}
  vars:
    tocsin_reasons: >-
      {{ tocsin_node_plans | map(attribute='routes_problem', default='the package is missing') | list }}
  run_once: true

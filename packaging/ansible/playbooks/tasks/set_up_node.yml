---
- name: Set up the node
  ansible.builtin.command:
    argv: "{{ site_setup }}"
  register: node_result
  changed_when: "'result=changed' in node_result.stdout_lines"

- name: Show the warnings of tocsin-setup
  ansible.builtin.debug:
    var: node_result.stderr_lines
  when: node_result.stderr | default('') | length > 0

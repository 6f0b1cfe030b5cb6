---
- name: Set up the node
  ansible.builtin.command:
    argv: "{{ site_setup }}"
  register: node_result
  changed_when: "'Nothing to change' not in node_result.stdout"

---
- name: Write the secrets of phase {{ phase.number }}
  ansible.builtin.copy:
    content: "{{ phase.lines | join('\n') }}\n"
    dest: "{{ secret_file }}"
    group: tocsin
    mode: "0640"
  no_log: true

# The node that is asked numbers the secrets in the order in which it has seen them.
- name: Wait until every node has completed phase {{ phase.number }}
  ansible.builtin.command: tocsin amtool cluster credentials --output=json
  register: credentials
  vars:
    members: "{{ (credentials.stdout | default('{}', true) | from_json).members | default([]) }}"
    loaded: "{{ members | selectattr('state', 'eq', 'loaded') | list }}"
    newest: "{{ (loaded | map(attribute='accepts') | flatten + [0]) | max }}"
    is_complete: >-
      {{ loaded | length == all_nodes | length and newest | int > newest_before | int
      and loaded | selectattr(phase.field, phase.test, [newest | int]) | list == members }}
  until: is_complete
  retries: 30
  delay: 1
  failed_when: not is_complete
  changed_when: false
  run_once: true

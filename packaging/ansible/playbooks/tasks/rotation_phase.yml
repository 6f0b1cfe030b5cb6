---
- name: Write the secrets of phase {{ phase.number }}
  ansible.builtin.copy:
    content: "{{ phase.lines | join('\n') }}\n"
    dest: "{{ secret_file }}"
    group: tocsin
    mode: "0640"
  no_log: true

# The node that is asked shows a number for each secret.
- name: Wait until every node has completed phase {{ phase.number }}
  ansible.builtin.shell: "{{ ask_credentials }}"  # noqa: command-instead-of-shell
  register: credentials
  vars:
    members: "{{ (credentials.stdout | default('{}', true) | from_json).members | default([]) }}"
    loaded: "{{ members | selectattr('state', 'eq', 'loaded') | list }}"
    accepted: "{{ loaded | map(attribute='accepts') | map('sort') | unique }}"
    used: "{{ loaded | map(attribute='uses') | unique }}"
    is_complete: >-
      {{ loaded | length == all_nodes | length
      and accepted | length == 1 and accepted[0] | length == phase.lines | length
      and (phase.number == 1 or used | length == 1 and used[0] not in old_uses) }}
  until: is_complete
  retries: 30
  delay: 1
  failed_when: not is_complete
  changed_when: false
  run_once: true

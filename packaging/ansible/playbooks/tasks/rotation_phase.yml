---
- name: Write the secrets of phase {{ tocsin_phase.number }}
  ansible.builtin.copy:
    content: "{{ tocsin_phase.lines | join('\n') }}\n"
    dest: "{{ tocsin_secret_path }}"
    group: tocsin
    mode: "0640"
  no_log: true

# The node that is asked shows a number for each secret.
- name: Wait until every node has completed phase {{ tocsin_phase.number }}
  tocsin.cluster.credentials:
    address: "{{ tocsin_own_address }}"
  register: tocsin_credentials
  vars:
    tocsin_loaded: "{{ tocsin_credentials.members | default([]) | selectattr('state', 'eq', 'loaded') | list }}"
    tocsin_accepted: "{{ tocsin_loaded | map(attribute='accepts') | map('sort') | unique }}"
    tocsin_used: "{{ tocsin_loaded | map(attribute='uses') | unique }}"
    tocsin_is_complete: >-
      {{ tocsin_loaded | length == tocsin_all_nodes | length
      and tocsin_accepted | length == 1 and tocsin_accepted[0] | length == tocsin_phase.lines | length
      and (tocsin_phase.number == 1 or tocsin_used | length == 1 and tocsin_used[0] not in tocsin_old_uses) }}
  until: tocsin_is_complete
  retries: 30
  delay: 1
  failed_when: not tocsin_is_complete
  run_once: true

---
- name: Take Alertmanager's unit and directory from the check
  ansible.builtin.set_fact:
    old_unit: "{{ tocsin_alertmanager_unit | default(found[0]) }}"
    old_state: "{{ tocsin_alertmanager_state | default(found[1]) }}"
  vars:
    line: Alertmanager is (.+), and stores in (.+)
    found: "{{ migration_check.stdout | regex_search(line, '\\1', '\\2') or ['', ''] }}"

- name: Make sure that the way back is known
  ansible.builtin.assert:
    that: old_unit | length > 0 and old_state.startswith('/')
    fail_msg: >-
      Alertmanager's unit and storage directory are unknown. Set tocsin_alertmanager_unit and
      tocsin_alertmanager_state.
    quiet: true

# With tocsin-compat, the unit is only another name of tocsin-node.
- name: Make sure that Alertmanager is installed
  ansible.builtin.systemd:
    name: "{{ old_unit }}"
  register: old_service
  failed_when: >-
    old_service.status.LoadState != 'loaded' or old_service.status.Id == 'tocsin-node.service'

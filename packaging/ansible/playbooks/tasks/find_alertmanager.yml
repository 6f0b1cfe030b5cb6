---
# Release 1.0.0 has no --describe, and names both in a sentence of its check, even if that fails.
- name: Ask tocsin migrate
  ansible.builtin.command:
    argv: "{{ ['sh', '-c', describe, 'sh'] + migrate_command }}"
  vars:
    describe: >-
      "$@" --describe || "$@" --check
      | sed -n 's/^Alertmanager is \(.*\), and stores in /unit=\1\nstate=/p'
  register: description
  changed_when: false

- name: Note Alertmanager's unit and directory
  ansible.builtin.set_fact:
    old_unit: "{{ tocsin_alertmanager_unit | default(found[0]) }}"
    old_state: "{{ tocsin_alertmanager_state | default(found[1]) }}"
  vars:
    lines: unit=(.*)\nstate=(.*)
    found: "{{ description.stdout | regex_search(lines, '\\1', '\\2') or ['', ''] }}"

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

---
- name: Detect the Alertmanager installation
  ansible.builtin.command:
    argv: "{{ tocsin_migrate_command + ['--describe', '--check'] }}"
  register: tocsin_description
  # The assertion below says what to do.
  failed_when: false
  changed_when: false
  check_mode: false

- name: Record Alertmanager's unit and directory
  ansible.builtin.set_fact:
    tocsin_old_unit: "{{ tocsin_alertmanager_unit | default(tocsin_found[0]) }}"
    tocsin_old_state: "{{ tocsin_alertmanager_state | default(tocsin_found[1]) }}"
  vars:
    tocsin_lines: unit=(.*)\nstate=(.*)
    tocsin_found: "{{ tocsin_description.stdout | regex_search(tocsin_lines, '\\1', '\\2') or ['', ''] }}"

- name: Make sure that a rollback is possible
  ansible.builtin.assert:
    that: tocsin_old_unit | length > 0 and tocsin_old_state.startswith('/')
    fail_msg: >-
      Alertmanager's unit and storage directory are unknown. Set tocsin_alertmanager_unit and
      tocsin_alertmanager_state.
    quiet: true

# With tocsin-compat, the unit is only another name of tocsin-node.
- name: Make sure that Alertmanager is installed
  ansible.builtin.command:
    argv: [systemctl, show, --property=LoadState, --property=Id, "{{ tocsin_old_unit }}"]
  register: tocsin_old_service
  failed_when: >-
    'LoadState=loaded' not in tocsin_old_service.stdout_lines
    or 'Id=tocsin-node.service' in tocsin_old_service.stdout_lines
  changed_when: false
  check_mode: false

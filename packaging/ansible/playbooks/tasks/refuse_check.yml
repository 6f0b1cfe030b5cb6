---
- name: Make sure that check mode is off
  ansible.builtin.assert:
    that: not ansible_check_mode
    fail_msg: Only the playbooks site and migrate support --check.
    quiet: true
  run_once: true

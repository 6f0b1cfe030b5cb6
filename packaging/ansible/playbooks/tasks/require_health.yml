---
- name: Require a healthy cluster
  ansible.builtin.assert:
    that: tocsin_health.has_passed
    fail_msg: The changes are applied, but tocsin doctor reports the problems above.
    quiet: true

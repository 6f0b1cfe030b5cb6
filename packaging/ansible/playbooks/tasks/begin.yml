---
# The installed command may be that of an earlier release. Staged files count as no change.
- name: Stage tocsin-setup
  ansible.builtin.copy:
    src: "{{ playbook_dir }}/files/tocsin-setup"
    dest: "{{ tocsin_stage }}/"
    mode: "0600"
    directory_mode: "0700"
  changed_when: false
  check_mode: false
  diff: false

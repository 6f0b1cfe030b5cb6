---
- name: Refuse --check
  ansible.builtin.assert:
    that: not ansible_check_mode
    fail_msg: --check would skip the checks, which are commands. A real run makes them first.
    quiet: true

- name: Create the staging directory
  ansible.builtin.file:
    path: "{{ stage }}"
    state: directory
    mode: "0700"

# The installed command may be that of an earlier release.
- name: Copy tocsin-setup
  ansible.builtin.copy:
    src: "{{ playbook_dir }}/files/tocsin-setup"
    dest: "{{ stage }}/tocsin-setup"
    mode: "0600"
  changed_when: false

---
- name: Run tocsin doctor
  ansible.builtin.shell: "{{ ask_node if is_node else 'tocsin doctor' }}"  # noqa: command-instead-of-shell
  register: doctor
  until: doctor.rc == 0
  retries: "{{ doctor_seconds | default(60) // 5 }}"
  delay: 5
  changed_when: false

- name: Show the verdict
  ansible.builtin.debug:
    msg: "{{ doctor.stdout_lines }}"
  run_once: true

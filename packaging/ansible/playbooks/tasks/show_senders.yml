---
- name: Show what senders must change
  ansible.builtin.debug:
    msg: "{{ tocsin_sender_notice }}"
  when: tocsin_sender_notice | length > 0
  run_once: true

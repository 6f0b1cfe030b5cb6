---
- name: Run tocsin doctor
  tocsin.cluster.health:
    role: "{{ 'node' if tocsin_is_node else 'lb' }}"
    address: "{{ tocsin_own_address }}"
    expected: "{{ tocsin_expected_findings | default([]) }}"
    only: "{{ tocsin_required_nodes | default([]) }}"
  register: tocsin_health

- name: Show the verdict
  ansible.builtin.debug:
    msg: "{{ tocsin_health.lines }}"
  when: not tocsin_health.has_passed or inventory_hostname == ansible_play_hosts | first

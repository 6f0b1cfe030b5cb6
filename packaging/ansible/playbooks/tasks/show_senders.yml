---
- name: Show what senders must change
  ansible.builtin.debug:
    msg: "{{ tocsin_sender_notice }}"
  vars:
    # A new site has no senders yet, and `tocsin site` has written their settings.
    tocsin_is_new_site: >-
      {{ tocsin_is_site | default(false)
      and (tocsin_node_plans + tocsin_lb_plans) | selectattr('is_running') | list | length == 0 }}
  when:
    - tocsin_sender_notice | length > 0
    - not tocsin_is_new_site | bool
  run_once: true

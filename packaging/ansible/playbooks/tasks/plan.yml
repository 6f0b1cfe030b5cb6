---
- name: Check the balancers
  tocsin.cluster.plan:
    service: "{{ tocsin_lb_service }}"
    address: "{{ tocsin_own_address }}"
    overwrite: "{{ tocsin_overwrite | default(false) }}"
  register: tocsin_lb_plan
  check_mode: false
  when: tocsin_is_balancer

- name: Read how the balancers reach the nodes
  ansible.builtin.slurp:
    src: "{{ tocsin_stage }}/servers.json"
  register: tocsin_lb_servers
  no_log: true
  when: tocsin_is_balancer

- name: Check the nodes
  tocsin.cluster.plan:
    service: "{{ tocsin_node_service }}"
    address: "{{ tocsin_own_address }}"
    overwrite: "{{ tocsin_overwrite | default(false) }}"
    balancers: >-
      {{ dict(tocsin_playing_balancers | zip(tocsin_playing_balancers
      | map('extract', hostvars, ['tocsin_lb_servers', 'content']))) }}
    compare_routes: "{{ tocsin_shows_changes }}"
  register: tocsin_node_plan
  check_mode: false
  when: tocsin_is_node

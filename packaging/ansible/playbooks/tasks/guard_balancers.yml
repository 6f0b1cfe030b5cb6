---
# A node that changes has judged its own future. Other servers count as they respond now.
- name: Make sure that each balancer keeps a server
  ansible.builtin.assert:
    that: >-
      (tocsin_links | map(attribute='gained') | flatten + tocsin_lb_plan.responding
      | difference(tocsin_links | map(attribute='judged') | flatten)) | length > 0
    fail_msg: >-
      After this run, {{ inventory_hostname }} would have no working server. Compare the addresses,
      TLS and health checks of lb.yml with the nodes, and include the nodes in --limit.
    quiet: true
  when: tocsin_is_balancer and tocsin_lb_plan.has_server

- name: Make sure that no running balancer misses a change of the nodes' TLS, port or login
  run_once: true
  when: tocsin_node_plans | map(attribute='changes_endpoint') is any
  block:
    - name: Query the balancers that --limit excludes
      ansible.builtin.systemd:
        name: tocsin-lb
      delegate_to: "{{ item }}"
      loop: "{{ tocsin_all_balancers | intersect(tocsin_left_out) }}"
      register: tocsin_other_balancers
      ignore_unreachable: true
      no_log: true

    - name: Make sure that no excluded balancer is running
      ansible.builtin.assert:
        that: >-
          'active' not in tocsin_other_balancers.results | selectattr('status', 'defined')
          | map(attribute='status.ActiveState') | list
        fail_msg: >-
          This run changes the nodes' TLS, port or login, so --limit must include all running
          balancers.
        quiet: true

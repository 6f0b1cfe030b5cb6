---
# A node within --limit has judged its own future. Other servers count as they respond now.
- name: Make sure that each balancer keeps a server
  ansible.builtin.assert:
    that: >-
      (tocsin_links | map(attribute='serving') | flatten + tocsin_lb_plan.responding
      | difference(tocsin_links | map(attribute='judged') | flatten)) | length > 0
    fail_msg: >-
      After this run, {{ inventory_hostname }} would have no working server. Compare the servers of
      lb.yml with the nodes' addresses, ports and TLS, and include the nodes in --limit.
    quiet: true
  when: tocsin_is_balancer and tocsin_lb_plan.has_server

- name: Make sure that no running balancer misses a change of the nodes' scheme, port or login
  run_once: true
  when: >-
    tocsin_node_plans | selectattr('is_running') | map(attribute='before') | list
    != tocsin_node_plans | selectattr('is_running') | map(attribute='after') | list
  block:
    - name: Ask the balancers that --limit leaves out
      ansible.builtin.systemd:
        name: tocsin-lb
      delegate_to: "{{ item }}"
      loop: "{{ tocsin_all_balancers | intersect(tocsin_left_out) }}"
      register: tocsin_other_balancers
      ignore_unreachable: true
      no_log: true

    - name: Refuse to cut a balancer off
      ansible.builtin.assert:
        that: >-
          'active' not in tocsin_other_balancers.results | selectattr('status', 'defined')
          | map(attribute='status.ActiveState') | list
        fail_msg: >-
          The nodes change their scheme, port or login, so --limit must include all running
          balancers.
        quiet: true

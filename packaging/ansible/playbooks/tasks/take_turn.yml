---
- name: Never restart the only ready node
  when: tocsin_node_plan.action == 'restart' and tocsin_all_nodes | length > 1
  block:
    # Nodes outside --limit come last, because they may be down.
    - name: Look for another node that is ready
      tocsin.cluster.ready:
        address: "{{ hostvars[item].tocsin_address | default(hostvars[item].ansible_host) | default(item) }}"
        seconds: 0
      delegate_to: "{{ item }}"
      loop: >-
        {{ (ansible_play_hosts_all + tocsin_all_nodes) | unique | reject('eq', inventory_hostname) | list }}
      when: >-
        tocsin_others.results is defined
        or (tocsin_others.is_ready is undefined and not tocsin_others.skipped | default(false))
      register: tocsin_others
      failed_when: false
      ignore_unreachable: true
      any_errors_fatal: false

    - name: Require another ready node
      ansible.builtin.assert:
        that: tocsin_others.results | selectattr('is_ready', 'defined') | list | length > 0
        fail_msg: >-
          No other node is known to be ready, so {{ inventory_hostname }} is not restarted.
          Run tocsin doctor as root on the other nodes.
        quiet: true

# Balancers outside --limit count too, unless they are down.
- name: Ask the balancers which servers are up
  tocsin.cluster.up_servers:
  delegate_to: "{{ item }}"
  loop: "{{ tocsin_all_balancers | difference(tocsin_bridged_balancers) }}"
  register: tocsin_up
  ignore_unreachable: true
  any_errors_fatal: false

# The record makes a repeated run stop here again, instead of taking down the next node.
- name: Record the servers of this node
  tocsin.cluster.own_servers:
    answers: "{{ tocsin_up.results | default([]) }}"
    host: "{{ inventory_hostname }}"
    address: "{{ tocsin_own_address }}"
    ports: "{{ tocsin_node_plan.ports }}"
  register: tocsin_own

- name: Apply the changes
  tocsin.cluster.apply:
    service: "{{ tocsin_node_service }}"
    plan: "{{ tocsin_node_plan }}"

- name: Wait until the node is ready
  tocsin.cluster.ready:
    address: "{{ tocsin_own_address }}"

# In a bridge, the servers with the old settings go down on purpose.
- name: Wait until the node passes a new check of each balancer
  tocsin.cluster.await_servers:
    names: "{{ tocsin_own.awaited[item] if item in tocsin_own.awaited else tocsin_node_plan.links[item].serving }}"
  delegate_to: "{{ item }}"
  loop: "{{ tocsin_bridged_balancers + tocsin_own.awaited | list }}"

- name: Remove the record
  ansible.builtin.file:
    path: "{{ tocsin_own.record }}"
    state: absent
  changed_when: false
  diff: false

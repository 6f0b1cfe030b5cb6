---
- name: List the balancer's addresses
  tocsin.cluster.listeners:
  register: tocsin_listeners
  when: tocsin_is_balancer

# The other host may be outside --limit, and down.
- name: Note which addresses accept a connection from another host
  tocsin.cluster.connect:
    addresses: "{{ tocsin_listeners.addresses }}"
  delegate_to: "{{ tocsin_other_host }}"
  register: tocsin_reached
  failed_when: false
  ignore_unreachable: true
  any_errors_fatal: false
  when: tocsin_listeners.addresses | default([]) | length > 0

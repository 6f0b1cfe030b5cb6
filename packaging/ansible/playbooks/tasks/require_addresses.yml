---
# Needs the results of note_addresses.yml.
- name: Show what could not be checked
  ansible.builtin.debug:
    msg: >-
      Not checked: whether senders still reach {{ inventory_hostname }}. No connection from another
      host succeeded before the change.
  when: tocsin_reached is not skipped and tocsin_reached.open | default([]) | length == 0

- name: Make sure that the balancer's addresses still accept connections
  when: tocsin_reached.open | default([]) | length > 0
  block:
    - name: Leave out the addresses that the change has removed
      tocsin.cluster.listeners:
        earlier: "{{ tocsin_reached.open }}"
      register: tocsin_remaining

    # keepalived withdraws an address only after several failed checks.
    - name: Watch the addresses from another host
      tocsin.cluster.connect:
        addresses: "{{ tocsin_remaining.kept }}"
        stable_seconds: "{{ tocsin_watch_seconds | default(15) if tocsin_may_move_addresses | default(true) else 0 }}"
      delegate_to: "{{ tocsin_other_host }}"
      register: tocsin_watched

    - name: Find the likely cause
      tocsin.cluster.listeners:
        closed: "{{ tocsin_watched.closed }}"
      register: tocsin_lost
      when: tocsin_watched.closed | length > 0

    - name: Report the lost addresses
      ansible.builtin.fail:
        msg: >-
          The changes are applied, but ALERTS TO THESE ADDRESSES DO NOT ARRIVE. They no longer accept
          a connection from {{ tocsin_other_host }}. {{ tocsin_lost.causes | join(' ') }}
      when: tocsin_watched.closed | length > 0

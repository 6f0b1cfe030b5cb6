---
- name: Stop the nodes
  ansible.builtin.systemd:
    name: tocsin-node
    state: stopped
    enabled: false
  when: is_node

# Only newer files: the nodes may never have run, or Alertmanager may have run since.
- name: Give the silences and the notification log to Alertmanager
  ansible.builtin.shell: |
    set -e
    for name in silences nflog; do
        [ ! -e /var/lib/tocsin/$name ] || cp -uv /var/lib/tocsin/$name {{ old_state | quote }}
    done
    chown -R --reference={{ old_state | quote }} {{ old_state | quote }}
  register: copied
  changed_when: copied.stdout | length > 0
  when: is_node

- name: Start Alertmanager
  ansible.builtin.systemd:
    name: "{{ old_unit }}"
    state: started
    enabled: true
  when: is_node

- name: Stop the balancer
  ansible.builtin.systemd:
    name: tocsin-lb
    state: stopped
    enabled: false
  when: is_balancer

- name: Start HAProxy
  ansible.builtin.systemd:
    name: haproxy
    state: started
    enabled: true
  when: is_balancer

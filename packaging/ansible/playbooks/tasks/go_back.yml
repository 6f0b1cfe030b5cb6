---
- name: Stop the nodes
  ansible.builtin.command: systemctl disable --now tocsin-node
  changed_when: true
  when: tocsin_is_node

# Only newer files: the nodes may never have run, or Alertmanager may have run since.
- name: Copy the silences and the notification log to Alertmanager
  ansible.builtin.shell: |
    set -e
    for name in silences nflog; do
        [ ! -e /var/lib/tocsin/$name ] || cp -uv /var/lib/tocsin/$name {{ tocsin_old_state | quote }}
    done
    chown -R --reference={{ tocsin_old_state | quote }} {{ tocsin_old_state | quote }}
  register: tocsin_copied
  changed_when: tocsin_copied.stdout | length > 0
  when: tocsin_is_node

# During the nodes' pause, so that there is no second pause.
- name: Stop the balancer
  ansible.builtin.command: systemctl disable --now tocsin-lb
  changed_when: true
  when: tocsin_is_balancer

- name: Start Alertmanager
  ansible.builtin.command: systemctl enable --now {{ tocsin_old_unit | quote }}
  changed_when: true
  when: tocsin_is_node

- name: Start HAProxy
  ansible.builtin.command: systemctl enable --now haproxy
  changed_when: true
  when: tocsin_is_balancer

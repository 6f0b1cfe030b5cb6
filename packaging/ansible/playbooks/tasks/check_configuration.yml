---
# The check runs as the service does, and sees the future /etc/tocsin in place of the present one.
- name: Stage the present files
  ansible.builtin.command:
    argv: [sh, -c, 'rm -rf "$0" && cp -a /etc/tocsin "$0"', "{{ future }}"]
  changed_when: false

- name: Stage the new files
  ansible.builtin.copy:
    src: "{{ config_dir }}/{{ role }}/"
    dest: "{{ future }}/"
    group: tocsin
    mode: "0640"
    directory_mode: "0750"
  changed_when: false
  diff: false

- name: Stage the deletions
  ansible.builtin.file:
    path: "{{ future }}/{{ item }}"
    state: absent
  loop: "{{ deletions if role == 'node' else [] }}"
  changed_when: false
  diff: false

- name: Check the staged files
  ansible.builtin.shell: >-
    trap 'rm -rf {{ future }}' EXIT;
    systemd-run --quiet --wait --pipe --collect --uid=tocsin
    --property=BindReadOnlyPaths={{ future }}:/etc/tocsin
    --property=WorkingDirectory=/etc/tocsin
    --setenv=TOCSIN_CONFIG_FILE=/etc/tocsin/alertmanager.yml
    --setenv=TOCSIN_LB_CONFIG_FILE=/etc/tocsin/lb.yml
    {% if role == 'node' and flags_file is file %}
    --property=EnvironmentFile={{ stage }}/tocsin-node
    {% else %}
    --property=EnvironmentFile=-/etc/default/tocsin-{{ role }}
    --property=EnvironmentFile=-/etc/sysconfig/tocsin-{{ role }}
    {% endif %}
    /usr/bin/tocsin {{ role }} --config.check '$ARGS'
  register: check
  # A node would start with a broken team or without a receiver's file, but could not page.
  failed_when: >-
    check.rc != 0 or check.stderr is search(
    '(?i)level.{1,3}error|cannot be read: |the file is needed|this template will fail: ')
  changed_when: false

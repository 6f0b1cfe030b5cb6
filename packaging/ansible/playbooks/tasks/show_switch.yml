---
- name: Check the host
  tocsin.cluster.step:
    name: preview_flags
    service: "{{ tocsin_migrated_node }}"
  changed_when: false
  check_mode: false
  when: tocsin_is_node and ansible_check_mode

- name: Show the changes to the services
  ansible.builtin.debug:
    msg: >-
      {{ ([] if tocsin_binary.is_installed else ['install the package'])
      + (tocsin_node_changes if tocsin_is_node else [])
      + (['stop haproxy', 'start tocsin-lb'] if tocsin_is_balancer else []) }}
  vars:
    tocsin_node_changes:
      - provide {{ tocsin_secret_path }}
      - set the flags --cluster.peer, --cluster.advertise-address and --cluster.secret-file
      - stop {{ tocsin_old_unit }}
      - start tocsin-node
  changed_when: ansible_check_mode

- name: Show what could not be checked
  ansible.builtin.debug:
    msg: >-
      {{ 'The files are not imported' if tocsin_binary.is_installed else 'Tocsin is not installed' }}
      yet, so the service could not be checked with its final flags as the user tocsin.
  when: ansible_check_mode

- name: Compare the routes with those that Alertmanager runs
  when: inventory_hostname == tocsin_all_nodes | first
  vars:
    tocsin_old: "{{ dict(tocsin_description.stdout_lines | map('split', '=', 1)) }}"
  block:
    - name: Run config routes diff
      ansible.builtin.command:
        argv: >-
          {{ [tocsin_binary.program, 'amtool', '--no-version-check', '--output=simple',
          '--alertmanager.url=' ~ tocsin_old.url, 'config', 'routes', 'diff', tocsin_old.config] }}
      register: tocsin_routes
      failed_when: false
      changed_when: false
      check_mode: false

    - name: Show the result of config routes diff
      ansible.builtin.debug:
        msg: "{{ tocsin_routes.stdout_lines + tocsin_routes.stderr_lines }}"

---
# Brings the package to the host, without installing it. Staged files count as no change.
- name: Check the inventory
  ansible.builtin.assert:
    that:
      - tocsin_all_nodes | length > 0
      - tocsin_package is defined and tocsin_staged_package is search('[.](deb|rpm)$')
      - not tocsin_package_is_url or tocsin_package_sha256 is defined
    fail_msg: >-
      The inventory needs the group tocsin_nodes, and tocsin_package: the path or URL of a .deb or
      .rpm file. A URL also needs tocsin_package_sha256.
    quiet: true

- name: Check the setup's options
  ansible.builtin.assert:
    that: tocsin_setup_options | default([]) is not string
    fail_msg: "tocsin_setup_options must be a list, such as: [--allow-from, 203.0.113.0/24]"
    quiet: true

- name: Warn of a configuration inside the inventory
  ansible.builtin.debug:
    msg: >-
      WARNING: Ansible reads every file of an inventory directory as inventory, and may take the
      secrets in {{ tocsin_source }} for host names. Move that directory out, and set
      tocsin_config_dir.
  loop: "{{ ansible_inventory_sources | map('realpath') | select('directory') | list }}"
  when: (tocsin_source | realpath).startswith(item ~ '/')
  run_once: true

- name: Check that the site is complete, and fits this host's CA and secrets
  tocsin.cluster.check_site:
    files: >-
      {{ lookup('tocsin.cluster.files', tocsin_source, 'host' if tocsin_is_node else 'lb',
      inventory_hostname) }}
  register: tocsin_site
  check_mode: false
  when: tocsin_is_site | default(false)

- name: Copy the installer
  ansible.builtin.import_tasks: begin.yml

- name: Copy the package
  ansible.builtin.copy:
    src: "{{ [inventory_dir, tocsin_package | expanduser] | path_join }}"
    dest: "{{ tocsin_staged_package }}"
    mode: "0600"
  changed_when: false
  check_mode: false
  diff: false
  when: not tocsin_package_is_url

- name: Download the package
  ansible.builtin.get_url:
    url: "{{ tocsin_package }}"
    checksum: sha256:{{ tocsin_package_sha256 }}
    dest: "{{ tocsin_staged_package }}"
    mode: "0600"
  changed_when: false
  check_mode: false
  no_log: "{{ tocsin_package is search('[@?]') }}"
  when: tocsin_package_is_url

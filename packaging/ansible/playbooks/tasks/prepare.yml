---
# Brings the package to the host, without installing it. Staged files count as no change.
- name: Check the inventory
  ansible.builtin.assert:
    that:
      - all_nodes | length > 0
      - tocsin_package is defined and package_file is search('[.](deb|rpm)$')
      - not package_is_url or tocsin_package_sha256 is defined
    fail_msg: >-
      The inventory needs the group tocsin_nodes, and tocsin_package: the path or URL of a .deb or
      .rpm file. A URL also needs tocsin_package_sha256.
    quiet: true

- name: Begin
  ansible.builtin.import_tasks: begin.yml

- name: Copy the package
  ansible.builtin.copy:
    src: "{{ [inventory_dir, tocsin_package | expanduser] | path_join }}"
    dest: "{{ package_file }}"
    mode: "0600"
  changed_when: false
  when: not package_is_url

- name: Download the package
  ansible.builtin.get_url:
    url: "{{ tocsin_package }}"
    checksum: sha256:{{ tocsin_package_sha256 }}
    dest: "{{ package_file }}"
    mode: "0600"
  changed_when: false
  no_log: "{{ tocsin_package is search('[@?]') }}"
  when: package_is_url

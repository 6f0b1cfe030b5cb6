---
# A file that differs between hosts, such as a certificate, must not reach the other hosts.
- name: List the files of the host
  ansible.builtin.find:
    paths: /etc/tocsin
    excludes: [cluster.secret*, "*.bak-*", "*.undone-*", "*.dpkg-*", "*.rpm*", "{{ foreign }}"]
    recurse: true
    get_checksum: true
  register: listed

- name: Note their checksums
  ansible.builtin.set_fact:
    checksums: "{{ listed.files | items2dict(key_name='path', value_name='checksum') }}"

- name: Fetch the files that are equal on all hosts
  ansible.builtin.fetch:
    src: "{{ item }}"
    dest: "{{ config_dir }}/{{ role }}/{{ item | relpath('/etc/tocsin') }}"
    flat: true
  loop: "{{ checksums | list }}"
  when:
    - inventory_hostname == group | first
    - group | map('extract', hostvars, ['checksums', item]) | select('defined')
      | select('eq', checksums[item]) | list | length == group | length

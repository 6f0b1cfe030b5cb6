---
# A file that differs between hosts, such as a certificate, must not reach the other hosts.
- name: List the files of the host
  ansible.builtin.find:
    paths: /etc/tocsin
    excludes: [cluster.secret*, "*.bak-*", "*.undone-*", "*.dpkg-*", "*.rpm*", "{{ tocsin_foreign }}"]
    recurse: true
    get_checksum: true
  register: tocsin_listed

- name: Record the checksums of the files
  ansible.builtin.set_fact:
    tocsin_checksums: "{{ tocsin_listed.files | items2dict(key_name='path', value_name='checksum') }}"

- name: Fetch the files that are equal on all hosts
  ansible.builtin.fetch:
    src: "{{ item }}"
    dest: "{{ tocsin_source | realpath }}/{{ tocsin_role }}/{{ item | relpath('/etc/tocsin') }}"
    flat: true
  loop: "{{ tocsin_checksums | list }}"
  when:
    - inventory_hostname == tocsin_group | first
    - tocsin_group | map('extract', hostvars, ['tocsin_checksums', item]) | select('defined')
      | select('eq', tocsin_checksums[item]) | list | length == tocsin_group | length

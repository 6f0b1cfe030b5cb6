---
# A first installation starts nothing. Upgrades are left to tocsin-setup, one host at a time.
- name: Install the package where it is missing
  ansible.builtin.command:
    argv:
      - "{{ 'apt-get' if package_file.endswith('.deb') else 'dnf' }}"
      - install
      - -y
      - "{{ package_file }}"
    creates: /usr/bin/tocsin
  environment:
    DEBIAN_FRONTEND: noninteractive

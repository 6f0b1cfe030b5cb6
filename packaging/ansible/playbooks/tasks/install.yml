---
# A first installation starts nothing. Upgrades are left to tocsin-setup, one host at a time.
- name: Install the package where it is missing
  ansible.builtin.command:
    argv: >-
      {{ (['apt-get', '-o', 'DPkg::Lock::Timeout=300'] if package_file.endswith('.deb') else ['dnf'])
      + ['install', '-y', package_file] }}
    creates: /usr/bin/tocsin
  environment:
    DEBIAN_FRONTEND: noninteractive
    LC_ALL: C
    LANGUAGE: ""

- name: Find out whether the host still has release 1.0.0
  ansible.builtin.command: tocsin setup --help
  register: setup_probe
  failed_when: false
  changed_when: false

---
# Upgrades are left to tocsin-setup, one host at a time.
- name: Install the package where it is missing
  tocsin.cluster.install:
    package: "{{ tocsin_staged_package }}"

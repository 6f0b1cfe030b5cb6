---
# A dry run checks as the service runs, and sees the future /etc/tocsin in place of the present one.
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
    systemd-run --quiet --wait --pipe --collect --property=WorkingDirectory="$PWD"
    --property=BindReadOnlyPaths={{ future }}:/etc/tocsin
    {{ setup_words | map('quote') | join(' ') }} --dry-run
  vars:
    setup_words: "{{ site_setup if role == 'node' else balancer_setup + ['--package', package_file] }}"
    # A node would start with a broken team or without a receiver's file, but could not page.
    refused: >-
      error=|result=unchecked$|warning=(file_missing|file_unusable|template_fails|team_broken)$
  register: check
  failed_when: check.rc != 0 or check.stdout_lines | select('match', refused) | list | length > 0
  changed_when: false

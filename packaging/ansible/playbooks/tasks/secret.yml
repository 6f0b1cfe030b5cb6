---
# The nodes' secret wins, so no run can bring back a rotated one. Nodes outside --limit are asked
# too. A site's secret only seeds a new cluster.
- name: Look for the cluster secret
  ansible.builtin.command:
    argv: [sh, -c, '[ ! -e "$0" ] || cat "$0"', "{{ tocsin_secret_path }}"]
  delegate_to: "{{ item }}"
  loop: "{{ tocsin_all_nodes }}"
  register: tocsin_secrets
  changed_when: false
  ignore_unreachable: true
  ignore_errors: true
  no_log: true
  run_once: true

- name: Create a secret for a new cluster
  when: tocsin_secrets.results | map(attribute='stdout', default='') | select | list | length == 0
  run_once: true
  block:
    - name: Make sure that no node has a secret
      ansible.builtin.assert:
        that: tocsin_secrets.results | map(attribute='rc', default=1) | select | list | length == 0
        fail_msg: >-
          Cannot read {{ tocsin_secret_path }} on at least one node, and no other node has the
          secret. Make sure that all nodes are reachable, and run the playbook again.
        quiet: true

    - name: Generate the secret
      ansible.builtin.command: tocsin secret new
      register: tocsin_new_secret
      changed_when: false
      no_log: true

- name: Install the secret where it is missing
  ansible.builtin.copy:
    content: >
      {{ tocsin_secrets.results | map(attribute='stdout', default='') | select | first
      | default(lookup('file', tocsin_seed_file) if tocsin_seed_file | default('')
      else tocsin_new_secret.stdout | default('')) }}
    dest: "{{ tocsin_secret_path }}"
    group: tocsin
    mode: "0640"
    force: false
  no_log: true
  when: tocsin_is_node

---
# Every phase keeps the secrets that peers may still use, so an interrupted run can be repeated.
- name: Rotate the cluster secret
  hosts: tocsin_nodes
  become: true
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  vars_files: [vars/main.yml]
  vars:
    tocsin_own_lines: >-
      {{ (tocsin_old_file.content | b64decode).splitlines() | map('trim') | select
      | reject('match', '#|; |// ') | list }}
  tasks:
    - name: Fail in check mode
      ansible.builtin.import_tasks: tasks/refuse_check.yml

    - name: Copy the installer
      ansible.builtin.import_tasks: tasks/begin.yml

    - name: Query the current cluster credentials
      tocsin.cluster.credentials:
        address: "{{ tocsin_own_address }}"
      register: tocsin_before
      run_once: true

    - name: Make sure that every node takes part
      ansible.builtin.assert:
        that:
          - ansible_play_hosts | length == tocsin_all_nodes | length == tocsin_before.members | length
          - tocsin_before.members | rejectattr('state', 'eq', 'loaded') | list | length == 0
        fail_msg: >-
          To rotate the secret, every cluster member must be connected, in the inventory and within
          --limit. See tocsin amtool cluster credentials.
        quiet: true
      run_once: true

    - name: Read the current secrets
      ansible.builtin.slurp:
        src: "{{ tocsin_secret_path }}"
      register: tocsin_old_file
      no_log: true

    - name: Record this node's secrets
      ansible.builtin.set_fact:
        tocsin_own_secrets: "{{ tocsin_own_lines }}"
      no_log: true

    # They differ after an interrupted run.
    - name: Add the secrets of the other nodes
      ansible.builtin.set_fact:
        tocsin_old_lines: >-
          {{ (tocsin_own_secrets + tocsin_all_nodes | map('extract', hostvars, 'tocsin_own_secrets') | flatten)
          | unique(case_sensitive=true) }}
      no_log: true

    - name: Generate the new secret
      ansible.builtin.command: tocsin secret new
      register: tocsin_new
      changed_when: false
      no_log: true
      run_once: true

    - name: Accept the new secret
      ansible.builtin.import_tasks: tasks/rotation_phase.yml
      vars:
        tocsin_phase: {number: 1, lines: "{{ tocsin_old_lines + [tocsin_new.stdout] }}"}

    - name: Record which secrets are still in use
      ansible.builtin.set_fact:
        tocsin_old_uses: "{{ tocsin_credentials.members | map(attribute='uses') | list }}"

    - name: Use the new secret
      ansible.builtin.import_tasks: tasks/rotation_phase.yml
      vars:
        tocsin_phase: {number: 2, lines: "{{ [tocsin_new.stdout] + tocsin_old_lines }}"}

    - name: Remove the old secrets
      ansible.builtin.import_tasks: tasks/rotation_phase.yml
      vars:
        tocsin_phase: {number: 3, lines: ["{{ tocsin_new.stdout }}"]}

    - name: Check the health
      ansible.builtin.import_tasks: tasks/doctor.yml

    - name: Fail if the cluster is unhealthy
      ansible.builtin.import_tasks: tasks/require_health.yml

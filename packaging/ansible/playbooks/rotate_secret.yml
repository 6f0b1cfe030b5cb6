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
    old_lines: "{{ (old_file.content | b64decode).splitlines() | select | list }}"
    before: "{{ (credentials_before.stdout | from_json).members }}"
    newest_before: "{{ before | map(attribute='accepts') | flatten | max }}"
  tasks:
    - name: Ask for the present credentials
      ansible.builtin.command: tocsin amtool cluster credentials --output=json
      register: credentials_before
      failed_when: not credentials_before.stdout
      changed_when: false
      run_once: true

    - name: Make sure that every node takes part
      ansible.builtin.assert:
        that:
          - ansible_play_hosts | length == all_nodes | length == before | length
          - before | rejectattr('state', 'eq', 'loaded') | list | length == 0
        fail_msg: >-
          A rotation needs every member of the cluster: connected, in the inventory and within
          --limit. See tocsin amtool cluster credentials.
        quiet: true
      run_once: true

    - name: Read the present secrets
      ansible.builtin.slurp:
        src: "{{ secret_file }}"
      register: old_file
      no_log: true

    - name: Generate the new secret
      ansible.builtin.command: tocsin secret new
      register: new
      changed_when: false
      no_log: true
      run_once: true

    - name: Accept the new secret
      ansible.builtin.import_tasks: tasks/rotation_phase.yml
      vars:
        phase: {number: 1, lines: "{{ old_lines + [new.stdout] }}", field: accepts, test: superset}

    - name: Use the new secret
      ansible.builtin.import_tasks: tasks/rotation_phase.yml
      vars:
        phase: {number: 2, lines: "{{ [new.stdout] + old_lines }}", field: uses, test: eq}

    - name: Refuse the old secrets
      ansible.builtin.import_tasks: tasks/rotation_phase.yml
      vars:
        phase: {number: 3, lines: ["{{ new.stdout }}"], field: accepts, test: eq}

    - name: Check the health
      ansible.builtin.import_tasks: tasks/doctor.yml

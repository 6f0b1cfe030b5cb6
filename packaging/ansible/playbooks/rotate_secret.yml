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
    own_lines: >-
      {{ (old_file.content | b64decode).splitlines() | map('trim') | select
      | reject('match', '#|; |// ') | list }}
    before: "{{ (credentials_before.stdout | from_json).members }}"
  tasks:
    - name: Begin
      ansible.builtin.import_tasks: tasks/begin.yml

    - name: Ask for the present credentials
      ansible.builtin.shell: "{{ ask_credentials }}"  # noqa: command-instead-of-shell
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

    - name: Note them
      ansible.builtin.set_fact:
        own_secrets: "{{ own_lines }}"
      no_log: true

    # They differ after an interrupted run.
    - name: Add those of the other nodes
      ansible.builtin.set_fact:
        old_lines: >-
          {{ (own_secrets + all_nodes | map('extract', hostvars, 'own_secrets') | flatten)
          | unique(case_sensitive=true) }}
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
        phase: {number: 1, lines: "{{ old_lines + [new.stdout] }}"}

    - name: Note which secrets are still in use
      ansible.builtin.set_fact:
        old_uses: "{{ (credentials.stdout | from_json).members | map(attribute='uses') | list }}"

    - name: Use the new secret
      ansible.builtin.import_tasks: tasks/rotation_phase.yml
      vars:
        phase: {number: 2, lines: "{{ [new.stdout] + old_lines }}"}

    - name: Refuse the old secrets
      ansible.builtin.import_tasks: tasks/rotation_phase.yml
      vars:
        phase: {number: 3, lines: ["{{ new.stdout }}"]}

    - name: Check the health
      ansible.builtin.import_tasks: tasks/doctor.yml

---
- name: Restore all nodes from a backup
  hosts: tocsin_nodes:tocsin_balancers
  become: true
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  vars_files: [vars/main.yml]
  vars:
    unpacked: "{{ stage }}/restore"
  tasks:
    - name: Require a confirmation
      ansible.builtin.assert:
        that:
          - tocsin_backup is defined and tocsin_confirm_restore | default(false) | bool
          - playing_nodes | length == all_nodes | length
        fail_msg: >-
          A restore replaces the data and configuration of all nodes, so --limit must include them
          all. Confirm it with: -e tocsin_backup=FILE -e tocsin_confirm_restore=true
        quiet: true

    - name: Prepare the host
      ansible.builtin.import_tasks: tasks/prepare.yml

    - name: Check the host
      ansible.builtin.import_tasks: tasks/check_hosts.yml

    - name: Install the package
      ansible.builtin.import_tasks: tasks/install.yml

    - name: Provide the cluster secret
      ansible.builtin.import_tasks: tasks/secret.yml

    - name: Restore the node
      when: is_node
      block:
        - name: Copy the archive
          ansible.builtin.copy:
            src: "{{ [inventory_dir, tocsin_backup | expanduser] | path_join }}"
            dest: "{{ unpacked }}/"
            mode: "0600"
            directory_mode: "0700"
          register: archive
          diff: false

        - name: Verify the archive
          ansible.builtin.command:
            argv: [tocsin, restore, --check, "{{ archive.dest }}"]
          changed_when: false

        # The unit reads both files, and the later one wins. A container's backup has neither.
        - name: Unpack the flags
          ansible.builtin.shell: |
            for file in files/etc/default/tocsin-node files/etc/sysconfig/tocsin-node; do
                if tar -xzf {{ archive.dest | quote }} $file 2>/dev/null; then echo "$PWD/$file"; fi
            done
          args:
            chdir: "{{ unpacked }}"
          register: saved_flags
          changed_when: false

        # First, because the flags decide which files the restore installs. The check must not see
        # the present configuration, which may be broken or need other flags.
        - name: Restore the flags
          ansible.builtin.shell: |
            file=/etc/tocsin/alertmanager.yml
            trap '[ ! -e $file.aside ] || mv $file.aside $file' EXIT
            trap 'exit 1' HUP INT TERM
            [ ! -e $file ] || mv $file $file.aside
            {{ (stopped_node_setup + flags_option) | map('quote') | join(' ') }}
          vars:
            flags_option: >-
              {{ ['--flags-file', saved_flags.stdout_lines | last] if saved_flags.stdout else [] }}
          register: node_result
          changed_when: "'result=changed' in node_result.stdout_lines"

        - name: Show the warnings of tocsin-setup
          ansible.builtin.debug:
            var: node_result.stderr_lines
          when: node_result.stderr | default('') | length > 0

        - name: Stop the node
          ansible.builtin.systemd: {name: tocsin-node, state: stopped}

        - name: Restore the data and the files, but keep the host's own certificates
          ansible.builtin.shell: |
            set -e
            [ ! -d /etc/tocsin/tls ] || cp -a /etc/tocsin/tls .
            tocsin restore --force {{ archive.dest | quote }}
            [ ! -d tls ] || cp -a tls /etc/tocsin/
          args:
            chdir: "{{ unpacked }}"
          register: restored
          changed_when: true

        - name: Show what was restored
          ansible.builtin.debug:
            msg: "{{ restored.stdout_lines }}"

        - name: Start the node
          ansible.builtin.systemd: {name: tocsin-node, state: started, enabled: true}

        - name: Wait until the node is ready
          ansible.builtin.import_tasks: tasks/wait_ready.yml

        - name: Remove the archive
          ansible.builtin.file:
            path: "{{ unpacked }}"
            state: absent
          changed_when: false
          diff: false

    - name: Set up the balancer
      ansible.builtin.import_tasks: tasks/set_up_balancer.yml
      when: is_balancer

    # A balancer reports for three minutes that it has had no node for some posts.
    - name: Check the health
      ansible.builtin.import_tasks: tasks/doctor.yml
      vars: {doctor_seconds: 240}

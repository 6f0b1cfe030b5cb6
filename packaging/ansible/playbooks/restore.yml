---
- name: Restore all nodes from a backup
  hosts: tocsin_nodes:tocsin_balancers
  become: true
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  vars_files: [vars/main.yml]
  vars:
    tocsin_unpacked: "{{ tocsin_stage }}/restore"
  tasks:
    - name: Fail in check mode
      ansible.builtin.import_tasks: tasks/refuse_check.yml

    - name: Require a confirmation
      ansible.builtin.assert:
        that:
          - tocsin_backup is defined and tocsin_confirm_restore | default(false) | bool
          - tocsin_playing_nodes | length == tocsin_all_nodes | length
        fail_msg: >-
          A restore replaces the data and configuration of all nodes, so --limit must include them
          all. Confirm it with: -e tocsin_backup=FILE -e tocsin_confirm_restore=true
        quiet: true

    - name: Prepare the host
      ansible.builtin.import_tasks: tasks/prepare.yml

    - name: Refuse an older copy of the site
      ansible.builtin.assert:
        that: not tocsin_site.is_older or tocsin_overwrite | default(false) | bool
        fail_msg: >-
          A newer copy of the site was applied to this host, so this copy could bring back removed
          logins. Pull or get that copy, and run `tocsin site`. To use this copy, add
          -e tocsin_overwrite=true.
        quiet: true
      when: tocsin_is_site | default(false)

    # One task for each role: Ansible evaluates both sides of an `if`, and a site has lb.yml only
    # for its balancers.
    - name: Check the system, and that the node's ports are free
      tocsin.cluster.step:
        name: check_host
        service: "{{ tocsin_bare_node }}"
      when: tocsin_is_node

    - name: Check the system, and that the balancer's ports are free
      tocsin.cluster.step:
        name: check_host
        service: "{{ tocsin_lb_service }}"
      when: tocsin_is_balancer

    - name: Install the package
      ansible.builtin.import_tasks: tasks/install.yml

    - name: Record the site's revision
      ansible.builtin.import_tasks: tasks/record_revision.yml

    - name: Provide the cluster secret
      ansible.builtin.import_tasks: tasks/secret.yml

    - name: Restore the node
      when: tocsin_is_node
      block:
        - name: Copy the archive
          ansible.builtin.copy:
            src: "{{ [inventory_dir, tocsin_backup | expanduser] | path_join }}"
            dest: "{{ tocsin_unpacked }}/"
            mode: "0600"
            directory_mode: "0700"
          register: tocsin_archive
          diff: false

        - name: Verify the archive
          ansible.builtin.command:
            argv: [tocsin, restore, --check, "{{ tocsin_archive.dest }}"]
          changed_when: false

        # The unit reads both files, and the later one wins. A container's backup has neither.
        - name: Unpack the flags
          ansible.builtin.shell: |
            for file in files/etc/default/tocsin-node files/etc/sysconfig/tocsin-node; do
                if tar -xzf {{ tocsin_archive.dest | quote }} $file 2>/dev/null; then echo "$PWD/$file"; fi
            done
          args:
            chdir: "{{ tocsin_unpacked }}"
          register: tocsin_saved_flags
          changed_when: false

        # First, because the flags decide which files the restore installs.
        - name: Restore the flags
          tocsin.cluster.step:
            name: restore_flags
            service: "{{ tocsin_bare_node }}"
            flags_file: "{{ tocsin_saved_flags.stdout_lines | last | default('') }}"

        - name: Stop the node
          ansible.builtin.command: systemctl stop tocsin-node
          changed_when: true

        - name: Install the host's own files
          tocsin.cluster.step: &own_files
            name: install_files
            service: >-
              {{ dict(tocsin_bare_node,
              files=lookup('tocsin.cluster.files', tocsin_source, 'host', inventory_hostname)) }}

        - name: Restore the data and the files, but keep the host's own certificates
          ansible.builtin.command:
            argv: [tocsin, restore, --force, "{{ tocsin_archive.dest }}"]
          register: tocsin_restored
          changed_when: true

        - name: Show what was restored
          ansible.builtin.debug:
            msg: "{{ tocsin_restored.stdout_lines }}"

        - name: Reinstall host-specific files that the restore overwrote
          tocsin.cluster.step: *own_files

        - name: Start the node
          ansible.builtin.command: systemctl enable --now tocsin-node
          changed_when: true

        - name: Wait until the node is ready
          tocsin.cluster.ready:
            address: "{{ tocsin_own_address }}"

        - name: Remove the archive
          ansible.builtin.file:
            path: "{{ tocsin_unpacked }}"
            state: absent
          changed_when: false
          diff: false

    - name: Set up the balancer
      when: tocsin_is_balancer
      block:
        - name: Check the balancer's files
          tocsin.cluster.plan:
            service: "{{ tocsin_lb_service }}"
            address: "{{ tocsin_own_address }}"
            overwrite: true
          register: tocsin_lb_plan

        - name: Apply the balancer's files
          tocsin.cluster.apply:
            service: "{{ tocsin_lb_service }}"
            plan: "{{ tocsin_lb_plan }}"

    # Only now, because an incomplete cluster is better than none.
    - name: Check for missing files outside /etc/tocsin
      ansible.builtin.assert:
        that: tocsin_missing | length == 0
        fail_msg: >-
          The cluster is restored and running, but this node lacks
          {{ tocsin_missing | join(', ') }}.
          Install the copies that are listed under "Not installed" above, and run:
          systemctl reload tocsin-node
        quiet: true
      vars:
        tocsin_missing: "{{ tocsin_restored.stdout | regex_findall('(?m)^missing=(.*)$') }}"
      when: tocsin_is_node

    - name: Check for required files that are not in the backup
      tocsin.cluster.step:
        name: check_files
        service: "{{ tocsin_bare_node }}"
      when: tocsin_is_node

    # A balancer reports for three minutes that it has had no node for some posts.
    - name: Check the health
      ansible.builtin.import_tasks: tasks/doctor.yml
      vars: {tocsin_expected_findings: [posts_refused]}

    - name: Fail if the cluster is unhealthy
      ansible.builtin.import_tasks: tasks/require_health.yml

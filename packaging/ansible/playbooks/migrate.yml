---
- name: Import the files while Alertmanager and HAProxy keep running
  hosts: tocsin_nodes:tocsin_balancers
  become: true
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  vars_files: [vars/main.yml]
  tasks:
    - name: Make sure that every node takes part
      ansible.builtin.assert:
        that: playing_nodes | length == all_nodes | length
        fail_msg: Alertmanager and Tocsin form no common cluster, so --limit must include all nodes.
        quiet: true

    - name: Prepare the host
      ansible.builtin.import_tasks: tasks/prepare.yml

    - name: Install the package
      ansible.builtin.import_tasks: tasks/install.yml

    - name: Check the migration
      ansible.builtin.command:
        argv: "{{ migrate_command + ['--check'] }}"
      changed_when: false

    - name: Find Alertmanager
      ansible.builtin.import_tasks: tasks/find_alertmanager.yml
      when: is_node

    - name: Import the configuration and the flags
      ansible.builtin.command:
        argv: "{{ migrate_command }}"
      changed_when: true

    - name: Provide the cluster secret
      ansible.builtin.import_tasks: tasks/secret.yml

    - name: Add the secret and the peers to the flags
      ansible.builtin.command:
        argv: "{{ stopped_node_setup }}"
      register: node_result
      changed_when: "'result=changed' in node_result.stdout_lines"
      when: is_node

    - name: Show the warnings of tocsin-setup
      ansible.builtin.debug:
        var: node_result.stderr_lines
      when: node_result.stderr | default('') | length > 0

# Each block ends on all hosts before the next begins. A failure on any host skips the later blocks.
- name: Switch to Tocsin
  hosts: tocsin_nodes:tocsin_balancers
  become: true
  gather_facts: false
  strategy: linear
  vars_files: [vars/main.yml]
  tasks:
    - name: Stop Alertmanager, and import its last state
      when: is_node
      block:
        - name: Stop Alertmanager
          ansible.builtin.systemd:
            name: "{{ old_unit }}"
            state: stopped
            enabled: false

        - name: Import the silences and the notification log
          ansible.builtin.command:
            argv: "{{ migrate_command }}"
          changed_when: true
      rescue: &note_failure
        - name: Note the failure
          ansible.builtin.set_fact:
            failure: "{{ ansible_failed_task.name }}"

    - name: Start the nodes
      when: is_node and not any_failure
      block:
        - name: Start the node
          ansible.builtin.systemd: {name: tocsin-node, state: started, enabled: true}

        - name: Wait until the node is ready
          ansible.builtin.import_tasks: tasks/wait_ready.yml
      rescue: *note_failure

    - name: Switch the balancers
      when: is_balancer and not any_failure
      block:
        - name: Stop HAProxy
          ansible.builtin.systemd: {name: haproxy, state: stopped, enabled: false}

        - name: Start the balancer
          ansible.builtin.systemd: {name: tocsin-lb, state: started, enabled: true}
      rescue: *note_failure

    - name: Note the result before the hosts go back
      ansible.builtin.set_fact:
        has_switched: "{{ not any_failure }}"

    - name: Start the old services again
      ansible.builtin.import_tasks: tasks/go_back.yml
      when: not has_switched

    - name: Report the failure
      ansible.builtin.fail:
        msg: >-
          {{ 'Failed: ' ~ failure if failure is defined else 'Another host has failed' }}.
          This host runs its old services again.
      when: not has_switched

- name: Fetch the configuration for the playbook site
  hosts: tocsin_nodes:tocsin_balancers
  become: true
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  vars_files: [vars/main.yml]
  tasks:
    - name: Create the directory, and set an earlier one aside
      ansible.builtin.shell: |
        set -e
        directory={{ config_dir.rstrip('/') | quote }}
        [ ! -e "$directory" ] || mv "$directory" "$directory.before-$(date +%Y%m%d%H%M%S)"
        install -d -m 700 "$directory"
      changed_when: true
      delegate_to: localhost
      become: false
      vars: {ansible_become: false}
      run_once: true

    - name: Fetch the files of the nodes
      ansible.builtin.import_tasks: tasks/fetch.yml
      vars: {role: node, group: "{{ all_nodes }}", foreign: lb.yml}
      when: is_node

    - name: Fetch the files of the balancers
      ansible.builtin.import_tasks: tasks/fetch.yml
      vars:
        role: lb
        group: "{{ groups['tocsin_balancers'] | select('in', ansible_play_hosts) | list }}"
        foreign: alertmanager.yml
      when: is_balancer

    - name: Sum up the flags, except for those that tocsin-setup gives each node
      ansible.builtin.shell:
        cmd: |
          set -o pipefail
          { grep -hs '^[^#]' /etc/default/tocsin-node /etc/sysconfig/tocsin-node || true; } |
              sed -E 's/--(web|cluster)[.](peer|advertise-address|listen-address)[^ "]* ?//g' | cksum
        executable: /bin/bash
      register: flag_sum
      changed_when: false
      when: is_node

    - name: Compare the flags
      ansible.builtin.set_fact:
        have_equal_flags: >-
          {{ all_nodes | map('extract', hostvars, ['flag_sum', 'stdout']) | unique | length == 1 }}

    - name: Report different flags
      ansible.builtin.debug:
        msg: The nodes have different flags, so none are fetched. Each node keeps its own.
      when: not have_equal_flags
      run_once: true

    # The unit reads both files, and the later one wins.
    - name: Fetch the flags
      ansible.builtin.fetch:
        src: /etc/{{ item }}/tocsin-node
        dest: "{{ flags_file }}"
        flat: true
        fail_on_missing: false
      loop: [default, sysconfig]
      when: have_equal_flags and inventory_hostname == all_nodes | first

    - name: Check the health
      ansible.builtin.import_tasks: tasks/doctor.yml

---
- name: Check all hosts and the configuration
  hosts: tocsin_nodes:tocsin_balancers
  become: true
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  vars_files: [vars/main.yml]
  tasks:
    - name: Check the configuration directory
      ansible.builtin.assert:
        that:
          - (config_dir ~ '/node/alertmanager.yml') is file
          - (config_dir ~ '/node/cluster.secret') is not exists
        fail_msg: >-
          {{ config_dir }}/node needs alertmanager.yml. It must not have cluster.secret, which
          stays on the nodes.
        quiet: true

    - name: Check the files to delete
      ansible.builtin.assert:
        that:
          - item is match('\w[^/]*(/\w[^/]*)*$') and item != 'cluster.secret'
          - (config_dir ~ '/node/' ~ item) is not exists
        fail_msg: >-
          tocsin_delete takes paths below /etc/tocsin, such as teams/db.yml, that
          {{ config_dir }}/node no longer has.
        quiet: true
      loop: "{{ deletions }}"

    - name: Prepare the host
      ansible.builtin.import_tasks: tasks/prepare.yml

    - name: Check the host
      ansible.builtin.import_tasks: tasks/check_hosts.yml

    - name: Install the package
      ansible.builtin.import_tasks: tasks/install.yml

    - name: Provide the cluster secret
      ansible.builtin.import_tasks: tasks/secret.yml

    - name: Stage the flags
      ansible.builtin.copy:
        src: "{{ flags_file }}"
        dest: "{{ stage }}/tocsin-node"
        mode: "0600"
      changed_when: false
      diff: false
      when: is_node and flags_file is file

    - name: Check the files of the nodes
      ansible.builtin.import_tasks: tasks/check_configuration.yml
      vars: {role: node}
      when: is_node

    - name: Check the files of the balancers
      ansible.builtin.import_tasks: tasks/check_configuration.yml
      vars: {role: lb}
      when: is_balancer and has_lb_file

- name: Install the files, reload running nodes and start the others
  hosts: tocsin_nodes
  become: true
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  vars_files: [vars/main.yml]
  tasks:
    - name: Install the configuration
      ansible.builtin.copy:
        src: "{{ config_dir }}/node/"
        dest: /etc/tocsin/
        group: tocsin
        mode: "0640"
        directory_mode: "0750"
      diff: false

    - name: Delete files on request
      ansible.builtin.file:
        path: /etc/tocsin/{{ item }}
        state: absent
      loop: "{{ deletions }}"
      register: deleted
      diff: false

    - name: Find out whether the node runs
      ansible.builtin.systemd:
        name: tocsin-node
      register: node_unit

    - name: Find out what tocsin-setup would change
      ansible.builtin.command:
        argv: "{{ site_setup + ['--dry-run'] }}"
      register: node_plan
      changed_when: false

    - name: Decide how the node gets the changes
      ansible.builtin.set_fact:
        was_running: "{{ node_unit.status.ActiveState in ['active', 'reloading'] }}"
        needs_setup: "{{ 'result=changed' in node_plan.stdout_lines }}"
        gets_new_flags: "{{ 'result=flags_changed' in node_plan.stdout_lines }}"

    - name: Show the warnings of tocsin-setup
      ansible.builtin.debug:
        var: node_plan.stderr_lines
      when: node_plan.stderr | default('') | length > 0 and not needs_setup

    # The new files may depend on the new flags.
    - name: Reload the node
      ansible.builtin.import_tasks: tasks/reload.yml
      vars:
        unit: tocsin-node
        runtime_directory: /run/tocsin
        must_reload: "{{ deleted.changed }}"
        foreign: lb.yml
      when: not gets_new_flags

    - name: Start the node
      ansible.builtin.import_tasks: tasks/set_up_node.yml
      when: not was_running

- name: Restart one node at a time where a reload is not enough
  hosts: tocsin_nodes
  become: true
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  serial: 1
  vars_files: [vars/main.yml]
  tasks:
    - name: Restart the node
      when: was_running and needs_setup
      block:
        - name: Ask the other nodes whether they are ready
          ansible.builtin.shell: "{{ ask_node }} --output=json"  # noqa: command-instead-of-shell
          delegate_to: "{{ item }}"
          loop: "{{ all_nodes | reject('eq', inventory_hostname) | list }}"
          register: others
          failed_when: false
          changed_when: false
          ignore_unreachable: true
          any_errors_fatal: false

        - name: Never restart the only ready node
          ansible.builtin.assert:
            that: all_nodes | length == 1 or 'True' in readiness
            fail_msg: >-
              No other node is known to be ready, so {{ inventory_hostname }} is not restarted.
              Run tocsin doctor as root on the other nodes.
            quiet: true
          vars:
            readiness: >-
              {% for report in others.results | map(attribute='stdout', default='') | select
              | map('from_json') %}
              {% for member in report.members | default([]) if member.name == report.node %}
              ready={{ member.ready }}
              {% endfor %}
              {% endfor %}

        - name: Apply the changes
          ansible.builtin.import_tasks: tasks/set_up_node.yml

    # Also without a restart, so that a repeated run stops at the same node.
    - name: Wait until the node is ready
      ansible.builtin.import_tasks: tasks/wait_ready.yml

- name: Set up one balancer at a time
  hosts: tocsin_balancers
  become: true
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  serial: 1
  vars_files: [vars/main.yml]
  tasks:
    - name: Set up the balancer
      ansible.builtin.import_tasks: tasks/set_up_balancer.yml

- name: Check the cluster
  hosts: tocsin_nodes:tocsin_balancers
  become: true
  gather_facts: false
  strategy: linear
  vars_files: [vars/main.yml]
  tasks:
    - name: Check the health
      ansible.builtin.import_tasks: tasks/doctor.yml

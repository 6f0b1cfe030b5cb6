---
- name: Import the files while Alertmanager and HAProxy keep running
  hosts: tocsin_nodes:tocsin_balancers
  become: true
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  vars_files: [vars/main.yml]
  vars:
    # Tocsin takes over the ports of the old programs, and so their firewall rules.
    tocsin_migrated_node: >-
      {{ dict(tocsin_bare_node, options=tocsin_bare_node.options + ['--firewall', 'none']) }}
  tasks:
    - name: Make sure that every node takes part
      ansible.builtin.assert:
        that: tocsin_playing_nodes | length == tocsin_all_nodes | length
        fail_msg: Alertmanager and Tocsin cannot share a cluster, so --limit must include all nodes.
        quiet: true

    - name: Prepare the host
      ansible.builtin.import_tasks: tasks/prepare.yml

    - name: Install the package
      ansible.builtin.import_tasks: tasks/install.yml
      when: not ansible_check_mode

    - name: Get the tocsin binary from the package
      tocsin.cluster.program:
        package: "{{ tocsin_staged_package }}"
      register: tocsin_binary
      check_mode: false

    - name: Check the migration
      ansible.builtin.command:
        argv: "{{ tocsin_migrate_command + ['--check', '--hide-values'] }}"
      register: tocsin_check
      failed_when: false
      changed_when: false
      check_mode: false
      no_log: true

    - name: Show the result of the check, without excerpts of files
      ansible.builtin.debug:
        msg: >-
          {{ (tocsin_check.stdout_lines + tocsin_check.stderr_lines)
          | reject('match', ' *[0-9]* [|]') | list }}
      failed_when: tocsin_check.rc != 0

    - name: Find Alertmanager
      ansible.builtin.import_tasks: tasks/find_alertmanager.yml
      when: tocsin_is_node

    - name: Show the planned migration
      ansible.builtin.include_tasks: tasks/show_switch.yml
      when: tocsin_shows_changes

    - name: Make sure that keepalived keeps its address
      ansible.builtin.assert:
        that: >-
          tocsin_check.stdout_lines | select('match', 'warning=keepalived_') | list | length == 0
          or tocsin_accept_keepalived | default(false) | bool
        fail_msg: >-
          keepalived may withdraw its virtual IP when the old services stop; the check above shows
          the line and its replacement. No service was touched. Replace the check and reload
          keepalived, or accept the risk with -e tocsin_accept_keepalived=true.
        quiet: true

    - name: Stop here in check mode
      ansible.builtin.meta: end_play
      when: ansible_check_mode

    - name: Provide the cluster secret
      ansible.builtin.import_tasks: tasks/secret.yml

    - name: Import the configuration and the flags
      ansible.builtin.command:
        argv: "{{ tocsin_migrate_command + ['--hide-values'] }}"
      changed_when: true

    - name: Add the secret and the peers to the flags
      tocsin.cluster.step:
        name: write_flags
        service: "{{ tocsin_migrated_node }}"
      when: tocsin_is_node

    - name: Note the balancers' addresses
      ansible.builtin.import_tasks: tasks/note_addresses.yml

# Each block ends on all hosts before the next begins. A failure on any host skips the later blocks.
# Alerting pauses once, from the first task until the balancers start, so these tasks are few.
- name: Switch to Tocsin
  hosts: tocsin_nodes:tocsin_balancers
  become: true
  gather_facts: false
  strategy: linear
  vars_files: [vars/main.yml]
  tasks:
    - name: Stop here in check mode
      ansible.builtin.meta: end_play
      when: ansible_check_mode

    - name: Stop the old services
      block:
        - name: Stop Alertmanager and HAProxy, and import the silences and the notification log
          ansible.builtin.shell: |
            set -e
            {% if tocsin_is_balancer %}
            systemctl disable --now haproxy
            {% endif %}
            {% if tocsin_is_node %}
            systemctl disable --now {{ tocsin_old_unit | quote }}
            {{ tocsin_migrate_command | map('quote') | join(' ') }} --hide-values
            {% endif %}
          changed_when: true
      rescue: &note_failure
        - name: Record the failure
          ansible.builtin.set_fact:
            tocsin_failure: "{{ ansible_failed_task.name }}"

    - name: Start the nodes
      when: tocsin_is_node and not tocsin_any_failure
      block:
        - name: Start the node
          ansible.builtin.command: systemctl enable --now tocsin-node
          changed_when: true
      rescue: *note_failure

    # After the nodes, or the first health checks would mark all servers down.
    - name: Start the balancers
      when: not tocsin_any_failure
      block:
        - name: Start the balancer
          ansible.builtin.command: systemctl enable --now tocsin-lb
          changed_when: true
          when: tocsin_is_balancer

        - name: Wait until the node is ready
          tocsin.cluster.ready:
            address: "{{ tocsin_own_address }}"
          when: tocsin_is_node
      rescue: *note_failure

    - name: Record whether the switch succeeded
      ansible.builtin.set_fact:
        tocsin_has_switched: "{{ not tocsin_any_failure }}"

    - name: Start the old services again
      ansible.builtin.import_tasks: tasks/go_back.yml
      when: not tocsin_has_switched

    - name: Report the failure
      ansible.builtin.fail:
        msg: >-
          {{ 'Failed: ' ~ tocsin_failure if tocsin_failure is defined else 'Another host has failed' }}.
          This host was rolled back to its old services.
      when: not tocsin_has_switched

- name: Fetch the configuration for the site playbook
  hosts: tocsin_nodes:tocsin_balancers
  become: true
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  vars_files: [vars/main.yml]
  tasks:
    - name: Stop here in check mode
      ansible.builtin.meta: end_play
      when: ansible_check_mode

    - name: Create the local configuration directory, and rename any existing one
      ansible.builtin.shell: |
        set -e
        directory={{ tocsin_source.rstrip('/') | quote }}
        [ ! -e "$directory" ] || mv "$directory" "$directory.before-$(date +%Y%m%d%H%M%S)"
        install -d -m 700 "$directory"
      changed_when: true
      delegate_to: localhost
      become: false
      vars: {ansible_become: false}
      run_once: true

    - name: Fetch the files of the nodes
      ansible.builtin.import_tasks: tasks/fetch.yml
      vars: {tocsin_role: node, tocsin_group: "{{ tocsin_all_nodes }}", tocsin_foreign: lb.yml}
      when: tocsin_is_node

    - name: Fetch the files of the balancers
      ansible.builtin.import_tasks: tasks/fetch.yml
      vars:
        tocsin_role: lb
        tocsin_group: "{{ tocsin_playing_balancers }}"
        tocsin_foreign: alertmanager.yml
      when: tocsin_is_balancer

    - name: Compute a checksum of the flags that are not specific to the node
      ansible.builtin.shell:
        cmd: |
          set -o pipefail
          { grep -hs '^[^#]' /etc/default/tocsin-node /etc/sysconfig/tocsin-node || true; } |
              sed -E 's/--(web|cluster)[.](peer|advertise-address|listen-address)[^ "]* ?//g' | cksum
        executable: /bin/bash
      register: tocsin_flag_sum
      changed_when: false
      when: tocsin_is_node

    - name: Compare the flags
      ansible.builtin.set_fact:
        tocsin_have_equal_flags: >-
          {{ tocsin_all_nodes | map('extract', hostvars, ['tocsin_flag_sum', 'stdout']) | unique | length == 1 }}

    - name: Report different flags
      ansible.builtin.debug:
        msg: The nodes have different flags, so none are fetched. Each node keeps its own.
      when: not tocsin_have_equal_flags
      run_once: true

    # The unit reads both files, and the later one wins.
    - name: Fetch the flags
      ansible.builtin.fetch:
        src: /etc/{{ item }}/tocsin-node
        dest: "{{ tocsin_source | realpath }}/tocsin-node"
        flat: true
        fail_on_missing: false
      loop: [default, sysconfig]
      when: tocsin_have_equal_flags and inventory_hostname == tocsin_all_nodes | first

    - name: Check the health
      ansible.builtin.import_tasks: tasks/doctor.yml

    - name: Fail if a balancer has lost an address
      ansible.builtin.import_tasks: tasks/require_addresses.yml

    - name: Fail if the cluster is unhealthy
      ansible.builtin.import_tasks: tasks/require_health.yml

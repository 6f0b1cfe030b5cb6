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
        that: (tocsin_source ~ '/node/alertmanager.yml') is file or tocsin_is_site | default(false)
        fail_msg: >-
          {{ tocsin_source }}/node/alertmanager.yml is missing. Create it, or set tocsin_config_dir.
        quiet: true

    - name: Check the files to delete
      ansible.builtin.assert:
        that:
          - item is match('[.]?\w[^/]*(/[.]?\w[^/]*)*$') and item != 'cluster.secret'
          - (tocsin_source ~ '/node/' ~ item) is not exists
          - (tocsin_source ~ '/lb/' ~ item) is not exists or not tocsin_is_site | default(false)
          - (tocsin_source ~ '/hosts/' ~ inventory_hostname ~ '/' ~ item) is not exists
        fail_msg: >-
          tocsin_delete takes paths relative to /etc/tocsin, such as teams/db.yml, but not
          cluster.secret. Remove each file from {{ tocsin_source }} first.
        quiet: true
      loop: "{{ tocsin_deletions }}"

    - name: Prepare the host
      ansible.builtin.import_tasks: tasks/prepare.yml

    - name: Plan the changes
      ansible.builtin.import_tasks: tasks/plan.yml

    - name: Show the plan
      ansible.builtin.import_tasks: tasks/show_plan.yml
      when: tocsin_shows_changes

    - name: List the files that leave the hosts
      ansible.builtin.debug:
        msg: >-
          The site no longer has {{ tocsin_leftovers | join(', ') }}. The hosts move these files to
          /var/lib/tocsin-setup/backups.
      when: tocsin_leftovers | length > 0
      run_once: true

    - name: List the files that stay although this copy of the site lacks them
      ansible.builtin.debug:
        msg: >-
          The hosts keep {{ tocsin_kept | join(', ') }}, which Git ignores or the configuration
          names. To remove such a file, add -e tocsin_delete=NAME.
      when: tocsin_kept | length > 0
      run_once: true

    # Without a team's file, the new node would send that team's alerts to the default receiver.
    - name: Check that a new node gets all files
      ansible.builtin.assert:
        that: not tocsin_node_plan.is_new or tocsin_kept_on_nodes | difference(tocsin_node_plan.kept) | length == 0
        fail_msg: >-
          This copy of the site lacks {{ tocsin_kept_on_nodes | join(', ') }}, which the other
          nodes have. Put these files into node/, and run `tocsin site` again. If they are no
          longer needed, add -e tocsin_delete=NAME.
        quiet: true
      when: tocsin_is_node

    - name: Check that the balancers will still reach the nodes
      ansible.builtin.import_tasks: tasks/guard_balancers.yml

    - name: Determine what senders must change, and which balancers need a temporary configuration
      ansible.builtin.set_fact:
        tocsin_sender_notice: >-
          {{ [tocsin_node_plans, tocsin_lb_plans] | tocsin.cluster.sender_notice }}
        tocsin_is_bridged: >-
          {{ tocsin_is_balancer and tocsin_lb_plan.is_running and (tocsin_lb_plan.has_bridge
          or tocsin_links | map(attribute='needs_bridge') is any) }}

    # Once every node requires a login, only senders with the new settings get through.
    - name: Find the last node that begins to require a login
      ansible.builtin.set_fact:
        tocsin_last_open_node: >-
          {{ tocsin_playing_nodes | zip(tocsin_node_plans) | selectattr('1.is_running')
          | rejectattr('1.before.0.login') | selectattr('1.after.0.login')
          | map('first') | list | last | default('') }}
        tocsin_has_spare_node: >-
          {{ tocsin_is_balancer and tocsin_links | selectattr('serving') | list | length > 1 }}

    - name: Warn before any change
      ansible.builtin.import_tasks: tasks/show_senders.yml

    - name: Stop here in check mode
      ansible.builtin.meta: end_play
      when: ansible_check_mode

    - name: Note the balancers' addresses
      ansible.builtin.import_tasks: tasks/note_addresses.yml

    - name: Install the package, and repeat the checks
      ansible.builtin.include_tasks: tasks/{{ tocsin_step }}.yml
      loop: [install, plan]
      loop_control:
        loop_var: tocsin_step
      when: (tocsin_node_plans + tocsin_lb_plans) | map(attribute='is_installed') is not all

    # First on all hosts, so that no other copy of the site reverts an interrupted run.
    - name: Record the site's revision
      ansible.builtin.import_tasks: tasks/record_revision.yml

    - name: Provide the cluster secret
      ansible.builtin.include_tasks: tasks/secret.yml
      vars:
        tocsin_site_secret: "{{ tocsin_source }}/cluster.secret"
        tocsin_seed_file: "{{ tocsin_site_secret if tocsin_is_site | default(false) and tocsin_site_secret is file else '' }}"
      when: tocsin_node_plans | map(attribute='has_secret') is not all

    - name: Let the balancers use both the old and the new node settings during the change
      tocsin.cluster.open_bridge:
        service: "{{ tocsin_lb_service }}"
      when: tocsin_is_bridged

    - name: Install the files, reload running nodes and start the others
      tocsin.cluster.apply:
        service: "{{ tocsin_node_service }}"
        plan: "{{ tocsin_node_plan }}"
      when: tocsin_is_node and not tocsin_takes_turns

    # Also without a change, so that a repeated run stops at a node that has failed.
    - name: Wait until these nodes are ready
      tocsin.cluster.ready:
        address: "{{ tocsin_own_address }}"
      when: tocsin_is_node and not tocsin_takes_turns

- name: Change one node at a time where a reload of all nodes is not enough
  hosts: tocsin_nodes
  become: true
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  serial: 1
  vars_files: [vars/main.yml]
  tasks:
    - name: Change the node
      ansible.builtin.include_tasks: tasks/take_turn.yml
      when:
        - tocsin_takes_turns and not ansible_check_mode
        - inventory_hostname != tocsin_last_open_node

- name: Admit senders with the new settings before the last node refuses the old ones
  hosts: tocsin_balancers
  become: true
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  serial: 1
  vars_files: [vars/main.yml]
  tasks:
    # The setup comes later, because it waits for all nodes.
    - name: Load the balancer's new files
      tocsin.cluster.apply:
        service: "{{ tocsin_lb_service }}"
        plan: "{{ dict(tocsin_lb_plan, needs_setup=false) }}"
      when:
        - tocsin_last_open_node | length > 0 and not ansible_check_mode
        - tocsin_is_bridged and tocsin_has_spare_node
        - tocsin_lb_plan.before != tocsin_lb_plan.after

- name: Change the last node that accepts senders without a login
  hosts: tocsin_nodes
  become: true
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  vars_files: [vars/main.yml]
  tasks:
    - name: Change the node
      ansible.builtin.include_tasks: tasks/take_turn.yml
      when:
        - tocsin_takes_turns and not ansible_check_mode
        - inventory_hostname == tocsin_last_open_node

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
      tocsin.cluster.apply:
        service: "{{ tocsin_lb_service }}"
        plan: "{{ tocsin_lb_plan }}"
      when: not ansible_check_mode

- name: Check the cluster
  hosts: tocsin_nodes:tocsin_balancers
  become: true
  gather_facts: false
  strategy: linear
  vars_files: [vars/main.yml]
  tasks:
    - name: Stop here in check mode
      ansible.builtin.meta: end_play
      when: ansible_check_mode

    # A node that a site no longer lists is absent until somebody forgets it.
    - name: Check the health
      ansible.builtin.import_tasks: tasks/doctor.yml
      vars:
        tocsin_expected_findings: "{{ ['posts_refused'] if tocsin_sender_notice else [] }}"
        tocsin_required_nodes: >-
          {{ ([tocsin_own_address] + tocsin_node_plans | map(attribute='addresses') | list
          + (tocsin_links | map(attribute='serving') | list if tocsin_is_balancer else [])) | flatten
          if tocsin_left_out | intersect(tocsin_all_nodes) or tocsin_is_site | default(false) else [] }}

    - name: List the hosts that were skipped
      ansible.builtin.debug:
        msg: >-
          The changes are applied, except on {{ tocsin_left_out | join(', ') }}. Run the playbook
          without --limit when all hosts are back.
      when: tocsin_left_out | length > 0
      run_once: true

    - name: Repeat the warning about senders
      ansible.builtin.import_tasks: tasks/show_senders.yml

    - name: Fail if a balancer has lost an address
      ansible.builtin.import_tasks: tasks/require_addresses.yml
      vars:
        tocsin_may_move_addresses: >-
          {{ tocsin_lb_plans | map(attribute='action') is any or tocsin_is_bridged
          or 'restart' in tocsin_node_plans | map(attribute='action') }}

    - name: Fail if the cluster is unhealthy
      ansible.builtin.import_tasks: tasks/require_health.yml

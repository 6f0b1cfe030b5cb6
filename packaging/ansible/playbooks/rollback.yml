---
- name: Check that a rollback is possible
  hosts: tocsin_nodes:tocsin_balancers
  become: true
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  vars_files: [vars/main.yml]
  tasks:
    - name: Fail in check mode
      ansible.builtin.import_tasks: tasks/refuse_check.yml

    - name: Find Alertmanager
      ansible.builtin.import_tasks: tasks/find_alertmanager.yml
      when: tocsin_is_node

    - name: Make sure that HAProxy is installed
      ansible.builtin.systemd:
        name: haproxy
      register: tocsin_haproxy
      failed_when: tocsin_haproxy.status.LoadState != 'loaded'
      when: tocsin_is_balancer

    - name: Find what the rollback would drop
      ansible.builtin.command:
        argv: "{{ tocsin_migrate_command + ['--describe', '--check'] }}"
      register: tocsin_differences
      failed_when: false
      changed_when: false

    - name: Require a confirmation for what would be dropped
      ansible.builtin.assert:
        that: tocsin_dropped | length == 0 or tocsin_confirm_rollback | default(false) | bool
        fail_msg: >-
          The rollback would drop {{ tocsin_dropped | join('; ') }}. No host was touched. Carry
          these over, as "Go back to Alertmanager" in the manual says, or accept the loss with
          -e tocsin_confirm_rollback=true.
        success_msg: "The rollback drops: {{ tocsin_dropped | join('; ') or 'nothing' }}."
      vars:
        tocsin_dropped: >-
          {{ tocsin_differences.stdout | default('') | regex_findall('(?m)^dropped=(.*)$')
          + (['unknown changes, because the check has failed'] if tocsin_differences.rc else []) }}

    # A fault in this check must not prevent the rollback.
    - name: Note the balancers' addresses # noqa: ignore-errors
      ansible.builtin.import_tasks: tasks/note_addresses.yml
      ignore_errors: true

- name: Roll back to Alertmanager and HAProxy
  hosts: tocsin_nodes:tocsin_balancers
  become: true
  gather_facts: false
  strategy: linear
  vars_files: [vars/main.yml]
  tasks:
    - name: Switch the services
      ansible.builtin.import_tasks: tasks/go_back.yml

    - name: Show the remaining steps
      ansible.builtin.debug:
        msg:
          - List every Alertmanager as a target in Prometheus, instead of the balancer.
          - Remove Tocsin's packaged rules and the job tocsin-lb, or TocsinBalancerDown pages.
      run_once: true

    - name: Fail if a balancer has lost an address
      ansible.builtin.import_tasks: tasks/require_addresses.yml

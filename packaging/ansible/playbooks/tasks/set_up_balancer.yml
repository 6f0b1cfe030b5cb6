---
- name: Keep the present lb.yml
  ansible.builtin.command: cp -p /etc/tocsin/lb.yml {{ stage }}/lb.yml.before
  changed_when: false
  when: has_lb_file

- name: Install lb.yml and the files that it names
  ansible.builtin.copy:
    src: "{{ config_dir }}/lb/"
    dest: /etc/tocsin/
    group: tocsin
    mode: "0640"
    directory_mode: "0750"
  diff: false
  when: has_lb_file

- name: Reload the balancer
  ansible.builtin.import_tasks: reload.yml
  vars:
    unit: tocsin-lb
    runtime_directory: /run/tocsin-lb
    must_reload: false
    foreign: alertmanager.yml
    # Only the running balancer notices a port that is taken. Its next start must still work.
    after_failure: >-
      {% if has_lb_file %}
      cp -p {{ stage }}/lb.yml.before /etc/tocsin/lb.yml && systemctl reload tocsin-lb
      {% endif %}

- name: Set up the balancer
  ansible.builtin.command:
    argv: "{{ balancer_setup + ['--package', package_file] }}"
  register: balancer_result
  changed_when: "'result=changed' in balancer_result.stdout_lines"

- name: Show the warnings of tocsin-setup
  ansible.builtin.debug:
    var: balancer_result.stderr_lines
  when: balancer_result.stderr | default('') | length > 0

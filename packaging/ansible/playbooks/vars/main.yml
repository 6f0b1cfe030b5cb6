---
# Derived from the inventory. The manual lists the variables that users set.
tocsin_all_nodes: "{{ groups['tocsin_nodes'] | default([]) }}"
tocsin_all_balancers: "{{ groups['tocsin_balancers'] | default([]) }}"
tocsin_playing_nodes: "{{ ansible_play_hosts_all | select('in', tocsin_all_nodes) | list }}"
tocsin_playing_balancers: "{{ ansible_play_hosts_all | select('in', tocsin_all_balancers) | list }}"
tocsin_left_out: >-
  {{ (tocsin_all_nodes + tocsin_all_balancers) | unique | reject('in', ansible_play_hosts_all) | list }}
tocsin_is_node: "{{ inventory_hostname in tocsin_all_nodes }}"
tocsin_is_balancer: "{{ inventory_hostname in tocsin_all_balancers }}"
# Connects to this balancer in place of a sender.
tocsin_other_host: >-
  {{ (ansible_play_hosts_all + tocsin_all_nodes + tocsin_all_balancers)
  | reject('eq', inventory_hostname) | first | default(inventory_hostname) }}

# On the control machine.
tocsin_source: "{{ [inventory_dir, tocsin_config_dir | default('tocsin') | expanduser] | path_join }}"
tocsin_deletions: "{{ (tocsin_delete | default('')).split(',') | select | list }}"

# On the hosts. Only root can read the stage.
tocsin_stage: /var/lib/tocsin-setup/ansible
tocsin_package_is_url: "{{ tocsin_package is match('https?://') }}"
tocsin_staged_package: "{{ tocsin_stage }}/tocsin.{{ tocsin_package.split('?')[0].split('.')[-1] }}"
tocsin_secret_path: /etc/tocsin/cluster.secret

tocsin_own_address: "{{ tocsin_address | default(ansible_host) | default(inventory_hostname) }}"
tocsin_node_addresses: >-
  {% for name in tocsin_all_nodes -%}
  {{ hostvars[name].tocsin_address | default(hostvars[name].ansible_host) | default(name) -}}
  {{ '' if loop.last else ',' -}}
  {% endfor %}

# The argument `service` of the modules.
tocsin_bare_node:
  role: node
  package: "{{ tocsin_staged_package }}"
  downgrade: "{{ tocsin_downgrade | default(false) }}"
  peers: "{{ tocsin_node_addresses }}"
  options: >-
    {{ tocsin_setup_options | default([]) | map('string') | list
    + (['--listen-port', tocsin_port | string] if tocsin_port is defined else []) }}
tocsin_node_service: >-
  {{ dict(tocsin_bare_node, delete=tocsin_deletions,
  files=lookup('tocsin.cluster.files', tocsin_source, 'node', inventory_hostname)) }}
tocsin_lb_service:
  role: lb
  package: "{{ tocsin_staged_package }}"
  downgrade: "{{ tocsin_downgrade | default(false) }}"
  delete: "{{ tocsin_deletions if tocsin_is_site | default(false) else [] }}"
  peers: >-
    {{ tocsin_node_addresses.split(',') | map('regex_replace', '^(.*:.*)$', '[\1]')
    | map('regex_replace', '$', ':' ~ tocsin_port | default(9093)) | join(',') }}
  options: "{{ tocsin_setup_options | default([]) | map('string') | list }}"
  files: "{{ lookup('tocsin.cluster.files', tocsin_source, 'lb', inventory_hostname) }}"

tocsin_node_plans: "{{ tocsin_playing_nodes | map('extract', hostvars, 'tocsin_node_plan') | list }}"
tocsin_lb_plans: "{{ tocsin_playing_balancers | map('extract', hostvars, 'tocsin_lb_plan') | list }}"
# The files that some host deletes, because the site no longer has them.
tocsin_leftovers: >-
  {{ (tocsin_node_plans + tocsin_lb_plans) | map(attribute='leftovers') | flatten | unique | list }}
# The files that stay on some host, although this copy of the site lacks them.
tocsin_kept_on_nodes: "{{ tocsin_node_plans | map(attribute='kept') | flatten | unique | list }}"
tocsin_kept: >-
  {{ (tocsin_kept_on_nodes + tocsin_lb_plans | map(attribute='kept') | flatten) | unique | list }}
# What the nodes have found out about this balancer.
tocsin_links: >-
  {{ tocsin_playing_nodes
  | map('extract', hostvars, ['tocsin_node_plan', 'links', inventory_hostname]) | list }}
tocsin_bridged_balancers: >-
  {{ tocsin_all_balancers | zip(tocsin_all_balancers | map('extract', hostvars, 'tocsin_is_bridged')
  | map('default', false)) | selectattr(1) | map('first') | list }}
tocsin_takes_turns: >-
  {{ tocsin_node_plan.is_running
  and (tocsin_node_plan.action == 'restart' or tocsin_node_plan.is_awaited
  or tocsin_bridged_balancers | length > 0) }}
tocsin_shows_changes: "{{ ansible_check_mode or ansible_diff_mode }}"

# Whether a host has set `tocsin_failure` in a rescue, or has become unreachable.
tocsin_any_failure: >-
  {{ ansible_play_hosts | length < ansible_play_hosts_all | length
  or ansible_play_hosts | map('extract', hostvars, 'tocsin_failure') | select('defined') | list
  | length > 0 }}
tocsin_migrate_command: >-
  {{ [tocsin_binary.program | default('tocsin'), 'migrate'] + tocsin_migrate_options | default([]) }}

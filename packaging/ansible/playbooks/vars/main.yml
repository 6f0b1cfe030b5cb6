---
# Derived from the inventory. The manual lists the variables that users set.
all_nodes: "{{ groups['tocsin_nodes'] | default([]) }}"
playing_nodes: "{{ ansible_play_hosts | select('in', all_nodes) | list }}"
is_node: "{{ inventory_hostname in all_nodes }}"
is_balancer: "{{ inventory_hostname in groups['tocsin_balancers'] | default([]) }}"

# On the control machine.
config_dir: "{{ [inventory_dir, tocsin_config_dir | default('tocsin') | expanduser] | path_join }}"
flags_file: "{{ config_dir }}/tocsin-node"
has_lb_file: "{{ (config_dir ~ '/lb/lb.yml') is file }}"

# On the hosts. Only root can read this directory.
stage: /var/lib/tocsin-setup/ansible
future: "{{ stage }}/future"
package_is_url: "{{ tocsin_package is match('https?://') }}"
package_file: "{{ stage }}/tocsin.{{ tocsin_package.split('?')[0].split('.')[-1] }}"
deletions: "{{ (tocsin_delete | default('')).split(',') | select | list }}"
secret_file: /etc/tocsin/cluster.secret

node_addresses: >-
  {% for name in all_nodes -%}
  {{ hostvars[name].tocsin_address | default(hostvars[name].ansible_host) | default(name) -}}
  {{ '' if loop.last else ',' -}}
  {% endfor %}
setup_command: "{{ ['sh', stage ~ '/tocsin-setup'] }}"
setup_options: "{{ ['--yes'] + tocsin_setup_options | default([]) | map('string') | list }}"
node_setup: >-
  {{ setup_command + ['node', '--cluster-peers', node_addresses] + setup_options
  + (['--listen-port', tocsin_port | string] if tocsin_port is defined else []) }}
site_setup: >-
  {{ node_setup + ['--package', package_file]
  + (['--flags-file', stage ~ '/tocsin-node'] if flags_file is file else []) }}
# Release 1.0.0 cannot merge flags, so such a host is upgraded.
stopped_node_setup: >-
  {{ node_setup + ['--no-start'] + (['--package', package_file] if setup_probe.rc != 0 else []) }}
balancer_peers: >-
  {{ node_addresses.split(',') | map('regex_replace', '^(.*:.*)$', '[\\1]')
  | map('regex_replace', '$', ':' ~ tocsin_port | default(9093)) | join(',') }}
balancer_setup: >-
  {{ setup_command + ['lb'] + setup_options
  + (['--config', stage ~ '/lb.yml'] if has_lb_file else ['--peers', balancer_peers]) }}

# Whether a host has set `failure` in a rescue, or has become unreachable.
any_failure: >-
  {{ ansible_play_hosts | length < ansible_play_hosts_all | length
  or ansible_play_hosts | map('extract', hostvars) | selectattr('failure', 'defined') | list
  | length > 0 }}
# Shell code. The URL stays empty if amtool's configuration has one, which then applies.
find_url: >-
  url=$(grep -qs '^alertmanager.url' /etc/amtool/config.yml
  || sh {{ stage }}/tocsin-setup --print-url 2>/dev/null)
ask_node: "{{ find_url }}; tocsin doctor $url"
ask_credentials: >-
  {{ find_url }}; tocsin amtool ${url:+--alertmanager.url=$url} cluster credentials --output=json
migrate_command: "{{ ['tocsin', 'migrate'] + tocsin_migrate_options | default([]) }}"

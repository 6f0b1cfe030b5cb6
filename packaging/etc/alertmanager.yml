# Routes and receivers, in Alertmanager's format. Keep this file identical on all nodes.
# After a change, check the file, copy it to the other nodes and reload the cluster:
#   sudo -u tocsin tocsin amtool check-config /etc/tocsin/alertmanager.yml
#   tocsin amtool config reload
# All keys: /usr/share/doc/tocsin/manual/reference/configuration.md

# global:
#   # The mail server.
#   smtp_smarthost: 'localhost:587'
#   smtp_from: 'alertmanager@example.com'
#   # An alert without endsAt is resolved if it is not sent again within this time.
#   resolve_timeout: 5m

# Your own notification templates.
templates:
  - '/etc/tocsin/templates/*.tmpl'

# Each alert follows this tree to the deepest route that matches.
route:
  # The default receiver, for alerts that match no child route. It notifies nobody.
  receiver: 'nobody'
  # Alerts with the same values of these labels share one notification.
  group_by: ['alertname', 'cluster', 'service']
  # How long to wait for more alerts before a group's first notification.
  group_wait: 30s
  # How long to wait before a notification about changes in a group.
  group_interval: 5m
  # How long to wait before repeating a notification if nothing has changed.
  repeat_interval: 12h
  # routes:
  #   - matchers: ['severity="critical"']
  #     receiver: 'on-call'

receivers:
  - name: 'nobody'
  # - name: 'on-call'
  #   email_configs:
  #     - to: 'critical@example.com'

# A firing critical alert mutes warnings that have the same alertname and instance.
inhibit_rules:
  - source_matchers: ['severity="critical"']
    target_matchers: ['severity="warning"']
    equal: ['alertname', 'instance']

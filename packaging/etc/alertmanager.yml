# Who is notified of which alert. The format is Alertmanager's. After a change:
#   sudo -u tocsin tocsin amtool check-config /etc/tocsin/alertmanager.yml && sudo systemctl reload tocsin-node
# All keys: /usr/share/doc/tocsin/manual/reference/configuration.md

# global:
#   # The mail server.
#   smtp_smarthost: 'localhost:587'
#   smtp_from: 'alertmanager@example.com'
#   # An alert that Prometheus no longer sends is resolved after this time.
#   resolve_timeout: 5m

# Your own notification templates.
templates:
  - '/etc/tocsin/templates/*.tmpl'

# Each alert follows this tree to the deepest route that matches.
route:
  # For alerts that match no other route. This receiver notifies nobody.
  receiver: 'nobody'
  # Alerts with the same values of these labels share one notification.
  group_by: ['alertname', 'cluster', 'service']
  # Wait this long for more alerts before the first notification of a group.
  group_wait: 30s
  # Wait at least this long before notifying of changes in a group.
  group_interval: 5m
  # Repeat a notification after this time if nothing has changed.
  repeat_interval: 12h
  # routes:
  #   - matchers: ['severity="critical"']
  #     receiver: 'on-call'

receivers:
  - name: 'nobody'
  # - name: 'on-call'
  #   email_configs:
  #     - to: 'critical@example.com'

# While a critical alert fires, warnings about the same thing stay quiet.
inhibit_rules:
  - source_matchers: ['severity="critical"']
    target_matchers: ['severity="warning"']
    equal: ['alertname', 'instance']

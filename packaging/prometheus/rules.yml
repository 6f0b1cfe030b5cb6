# Alerts about Tocsin itself, for Prometheus: nodes are scraped as job "tocsin" (port 9093), balancers as job "tocsin-lb" (port 8404).
# Alerts that Alertmanager's mixin also has mean the same here. What to do for each: docs/guides/runbooks.md.
groups:
  - name: tocsin
    rules:
      - alert: AlertmanagerFailedReload
        expr: >-
          max_over_time(alertmanager_config_last_reload_successful{job="tocsin"}[5m]) == 0
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: A node could not load its configuration.
          description: '{{ $labels.instance }} still runs with the previous configuration.'
          runbook: /usr/share/doc/tocsin/manual/guides/runbooks.md#alertmanagerfailedreload
      - alert: AlertmanagerMembersInconsistent
        expr: >-
          max_over_time(alertmanager_cluster_members{job="tocsin"}[5m]) < on (job) group_left () count by (job) (max_over_time(alertmanager_cluster_members{job="tocsin"}[5m]))
        for: 15m
        labels:
          severity: critical
        annotations:
          summary: A node is not connected to all others.
          description: '{{ $labels.instance }} sees {{ $value }} members, fewer than there are nodes.'
          runbook: /usr/share/doc/tocsin/manual/guides/runbooks.md#alertmanagermembersinconsistent
      - alert: AlertmanagerFailedToSendAlerts
        expr: >-
          rate(alertmanager_notifications_failed_total{job="tocsin"}[15m]) / ignoring (reason) group_left () rate(alertmanager_notifications_total{job="tocsin"}[15m]) > 0.01
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: A node cannot send notifications to a receiver.
          description: '{{ $labels.instance }} fails to send {{ $value | humanizePercentage }} of the notifications to {{ with $labels.receiver_name }}{{ . }} by {{ end }}{{ $labels.integration }}.'
          runbook: /usr/share/doc/tocsin/manual/guides/runbooks.md#alertmanagerfailedtosendalerts
      - alert: AlertmanagerClusterFailedToSendAlerts
        expr: >-
          min by (job, integration, receiver_name) (sum without (reason) (rate(alertmanager_notifications_failed_total{job="tocsin"}[15m])) / rate(alertmanager_notifications_total{job="tocsin"}[15m])) > 0.01
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: No node can send notifications to a receiver.
          description: 'At least {{ $value | humanizePercentage }} of the notifications to {{ with $labels.receiver_name }}{{ . }} by {{ end }}{{ $labels.integration }} fail on every node.'
          runbook: /usr/share/doc/tocsin/manual/guides/runbooks.md#alertmanagerclusterfailedtosendalerts
      - alert: AlertmanagerConfigInconsistent
        expr: >-
          count by (job) (count_values by (job) ("config_hash", alertmanager_config_hash{job="tocsin"})) != 1
        for: 20m
        labels:
          severity: critical
        annotations:
          summary: The nodes run different configurations.
          description: '{{ $value }} different configurations are loaded.'
          runbook: /usr/share/doc/tocsin/manual/guides/runbooks.md#alertmanagerconfiginconsistent
      - alert: AlertmanagerClusterDown
        expr: >-
          count by (job) (avg_over_time(up{job="tocsin"}[5m]) < 0.5) / count by (job) (up{job="tocsin"}) >= 0.5
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: Half of the nodes or more are down.
          description: '{{ $value | humanizePercentage }} of the nodes were up for less than half of the last five minutes.'
          runbook: /usr/share/doc/tocsin/manual/guides/runbooks.md#alertmanagerclusterdown
      - alert: AlertmanagerClusterCrashlooping
        expr: >-
          count by (job) (changes(process_start_time_seconds{job="tocsin"}[10m]) > 4) / count by (job) (up{job="tocsin"}) >= 0.5
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: Half of the nodes or more restart again and again.
          description: '{{ $value | humanizePercentage }} of the nodes started at least five times in ten minutes.'
          runbook: /usr/share/doc/tocsin/manual/guides/runbooks.md#alertmanagerclustercrashlooping
      - alert: TocsinClusterSplit
        expr: >-
          tocsin_cluster_split{job="tocsin"} == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: A cluster member is unreachable.
          description: '{{ $labels.instance }} cannot reach another node. It keeps notifying; some notifications may arrive twice.'
          runbook: /usr/share/doc/tocsin/manual/guides/runbooks.md#tocsinclustersplit
      - alert: TocsinClusterOpen
        expr: >-
          tocsin_cluster_authenticated{job="tocsin"} == 0 and alertmanager_cluster_enabled{job="tocsin"} == 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: Any host that reaches the cluster port can join and read all alerts.
          description: '{{ $labels.instance }} has neither --cluster.secret-file nor --cluster.tls-config.'
          runbook: /usr/share/doc/tocsin/manual/guides/runbooks.md#tocsinclusteropen
      - alert: TocsinAccessFileInvalid
        expr: >-
          tocsin_access_file_last_reload_successful{job="tocsin"} == 0
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: A node could not load its access file.
          description: '{{ $labels.instance }} still grants the previous roles.'
          runbook: /usr/share/doc/tocsin/manual/guides/runbooks.md#tocsinaccessfileinvalid
      - alert: TocsinNotificationsDropped
        expr: >-
          sum without (cause) (increase(tocsin_notify_dropped_total{job="tocsin", cause=~"max_delay|retention"}[1h])) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: Notifications were given up because their receiver failed for too long.
          description: '{{ $labels.instance }} dropped notifications about {{ $value | humanize }} alerts in the last hour.'
          runbook: /usr/share/doc/tocsin/manual/guides/runbooks.md#tocsinnotificationsdropped
      - alert: TocsinWritesDegraded
        expr: >-
          sum without (why) (increase(tocsin_write_degraded_total{job="tocsin"}[10m])) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Alerts were accepted without confirmation from the disk or a second node.
          description: '{{ $labels.instance }}: {{ $value | humanize }} writes in ten minutes. Another failure could lose them.'
          runbook: /usr/share/doc/tocsin/manual/guides/runbooks.md#tocsinwritesdegraded
      - alert: TocsinStorageUnhealthy
        expr: >-
          tocsin_storage_healthy{job="tocsin"} == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: A node cannot write to its disk.
          description: '{{ $labels.instance }} is running from memory. A restart loses data that no other node has.'
          runbook: /usr/share/doc/tocsin/manual/guides/runbooks.md#tocsinstorageunhealthy
      - alert: TocsinTooManyAlerts
        expr: >-
          tocsin_alerts_stored{job="tocsin"} / (tocsin_alerts_max{job="tocsin"} > 0) > 0.75
          or ignoring (limit) tocsin_limit_used_ratio{job="tocsin",limit="memory"} > 0.75
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: New alerts will soon be refused, because there are too many.
          description: '{{ $labels.instance }} holds {{ $value | humanizePercentage }} of the alerts that --alerts.max-alerts or --memory.limit allows.'
          runbook: /usr/share/doc/tocsin/manual/guides/runbooks.md#tocsintoomanyalerts
      - alert: TocsinConfigMinority
        expr: >-
          tocsin_cluster_config_leads{job="tocsin"} == 0
        for: 20m
        labels:
          severity: warning
        annotations:
          summary: A node runs a different configuration than most.
          description: '{{ $labels.instance }} notifies only if the other nodes do not.'
          runbook: /usr/share/doc/tocsin/manual/guides/runbooks.md#tocsinconfigminority
      - alert: TocsinClockOffset
        expr: >-
          max without (peer) (abs(tocsin_cluster_clock_offset_seconds{job="tocsin"})) > 5
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: The clocks of two nodes differ.
          description: 'The clocks of {{ $labels.instance }} and another node differ by {{ $value | humanizeDuration }}.'
          runbook: /usr/share/doc/tocsin/manual/guides/runbooks.md#tocsinclockoffset
      - alert: TocsinPeerLag
        expr: >-
          max without (peer) (tocsin_cluster_peer_lag_seconds{job="tocsin"}) > 30
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: A node does not confirm what other nodes send it.
          description: '{{ $labels.instance }} has waited {{ $value | humanizeDuration }} for confirmation from another node.'
          runbook: /usr/share/doc/tocsin/manual/guides/runbooks.md#tocsinpeerlag
      - alert: TocsinBalancerServerDown
        expr: >-
          haproxy_server_status{job="tocsin-lb",state="DOWN"} == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: A node fails the balancer's health check.
          description: '{{ $labels.instance }} sends nothing to {{ $labels.server }}.'
          runbook: /usr/share/doc/tocsin/manual/guides/runbooks.md#tocsinbalancerserverdown
      - alert: TocsinBalancerNoServers
        expr: >-
          haproxy_backend_status{job="tocsin-lb",state="UP"} == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: All nodes fail the balancer's health check.
          description: >-
            {{ $labels.instance }} has no healthy node in {{ $labels.proxy }}. New alerts notify
            nobody unless a node still accepts them.
          runbook: /usr/share/doc/tocsin/manual/guides/runbooks.md#tocsinbalancernoservers
      - alert: TocsinBalancerFailedReload
        expr: >-
          tocsin_lb_config_last_reload_successful{job="tocsin-lb"} == 0
        for: 10m
        labels:
          severity: critical
        annotations:
          summary: The balancer could not load its configuration.
          description: '{{ $labels.instance }} still runs with the previous configuration.'
          runbook: /usr/share/doc/tocsin/manual/guides/runbooks.md#tocsinbalancerfailedreload
      - alert: TocsinBalancerDown
        expr: >-
          up{job="tocsin-lb"} == 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: A balancer is down.
          description: '{{ $labels.instance }} does not answer.'
          runbook: /usr/share/doc/tocsin/manual/guides/runbooks.md#tocsinbalancerdown
      - alert: TocsinPostsRefused
        expr: >-
          max(tocsin_findings{job=~"tocsin|tocsin-lb", code="posts_refused"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: A sender's alerts keep being refused.
          description: 'These alerts notify nobody. Run tocsin doctor for the sender and the cause.'
          runbook: /usr/share/doc/tocsin/manual/guides/runbooks.md#tocsinpostsrefused
      - alert: TocsinReceiverFileUnusable
        expr: >-
          max(tocsin_findings{job="tocsin", code=~"receiver_(file_)?unusable"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: A receiver cannot read its secret, or cannot build a notification.
          description: 'Its next notification may fail. Run tocsin doctor for the node and the setting.'
          runbook: /usr/share/doc/tocsin/manual/guides/runbooks.md#tocsinreceiverfileunusable
      - alert: TocsinFindings
        expr: >-
          max by (code) (tocsin_findings{job=~"tocsin|tocsin-lb", code=~"(secrets|secret_files|flags|logins|silence_files)_differ|flag_ineffective|(config|credentials|team_file)_invalid|disk_nearly_full|file_hangs|log_stalled|threads_refused|connections_refused|file_unreadable|receiver_refuses_node|notifications_lost|alerts_expired|loop_stuck|dry_run|advertise_address|member_not_listed"}) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: The cluster is set up inconsistently, or will stop working.
          description: 'Run tocsin doctor for the cause and remedy of {{ $labels.code }}.'
          runbook: /usr/share/doc/tocsin/manual/guides/runbooks.md#tocsinfindings
      - alert: TocsinCertificateExpires
        expr: >-
          tocsin_certificate_expiry_timestamp_seconds{job=~"tocsin|tocsin-lb"} - time() < 14 * 86400
          unless tocsin_certificate_warning_timestamp_seconds{job=~"tocsin|tocsin-lb"} > time()
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: A certificate expires soon.
          description: '{{ $labels.file }} on {{ $labels.instance }}: {{ $value | humanizeDuration }} left.'
          runbook: /usr/share/doc/tocsin/manual/guides/runbooks.md#tocsincertificateexpires

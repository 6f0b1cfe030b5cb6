# `promtool test rules`: alerts that are made of several series fire when they should.
rule_files: [../../packaging/prometheus/rules.yml]
evaluation_interval: 1m
tests:
  # One of two nodes tells, and never succeeds; a class of errors that does not occur hides nothing.
  - interval: 1m
    input_series:
      - {series: 'alertmanager_notifications_total{job="tocsin",instance="a",integration="slack"}', values: '0+10x40'}
      - {series: 'alertmanager_notifications_failed_total{job="tocsin",instance="a",integration="slack",reason="serverError"}', values: '0+10x40'}
      - {series: 'alertmanager_notifications_failed_total{job="tocsin",instance="a",integration="slack",reason="other"}', values: '0x40'}
      - {series: 'alertmanager_notifications_total{job="tocsin",instance="b",integration="slack"}', values: '0x40'}
      - {series: 'alertmanager_notifications_failed_total{job="tocsin",instance="b",integration="slack",reason="serverError"}', values: '0x40'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="AlertmanagerFailedToSendAlerts"}', value: 1}
          - {labels: '{alertname="AlertmanagerClusterFailedToSendAlerts"}', value: 1}
  # Both tell, one succeeds: not the whole cluster fails.
  - interval: 1m
    input_series:
      - {series: 'alertmanager_notifications_total{job="tocsin",instance="a",integration="slack"}', values: '0+10x40'}
      - {series: 'alertmanager_notifications_failed_total{job="tocsin",instance="a",integration="slack",reason="serverError"}', values: '0+10x40'}
      - {series: 'alertmanager_notifications_total{job="tocsin",instance="b",integration="slack"}', values: '0+10x40'}
      - {series: 'alertmanager_notifications_failed_total{job="tocsin",instance="b",integration="slack",reason="serverError"}', values: '0x40'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="AlertmanagerFailedToSendAlerts"}', value: 1}]
  # No alert arrives after the first minute: a quiet night is no fault.
  - interval: 1m
    input_series:
      - {series: 'alertmanager_alerts_received_total{job="tocsin",instance="a",status="firing"}', values: '0 5x40'}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 40m, exp_samples: []}
  # Near the limit of alerts, far from it, without one, and near the memory limit.
  - interval: 1m
    input_series:
      - {series: 'tocsin_alerts_stored{job="tocsin",instance="a"}', values: '80x5'}
      - {series: 'tocsin_alerts_max{job="tocsin",instance="a"}', values: '100x5'}
      - {series: 'tocsin_alerts_stored{job="tocsin",instance="b"}', values: '70x5'}
      - {series: 'tocsin_alerts_max{job="tocsin",instance="b"}', values: '100x5'}
      - {series: 'tocsin_alerts_stored{job="tocsin",instance="c"}', values: '80x5'}
      - {series: 'tocsin_alerts_max{job="tocsin",instance="c"}', values: '0x5'}
      - {series: 'tocsin_limit_used_ratio{job="tocsin",instance="d",limit="memory"}', values: '0.8x5'}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="TocsinTooManyAlerts",alertstate="firing"})
        eval_time: 1m
        exp_samples: [{labels: '{instance="a"}', value: 1}, {labels: '{instance="d"}', value: 1}]
  # Certificates with five days left: a short-lived one, a long-lived one, and one of an older node.
  - interval: 1m
    input_series:
      - series: 'tocsin_certificate_expiry_timestamp_seconds{job="tocsin",instance="short"}'
        values: 432000x70
      - series: 'tocsin_certificate_warning_timestamp_seconds{job="tocsin",instance="short"}'
        values: 288000x70
      - series: 'tocsin_certificate_expiry_timestamp_seconds{job="tocsin",instance="long"}'
        values: 432000x70
      - series: 'tocsin_certificate_warning_timestamp_seconds{job="tocsin",instance="long"}'
        values: -777600x70
      - series: 'tocsin_certificate_expiry_timestamp_seconds{job="tocsin",instance="older"}'
        values: 432000x70
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertname="TocsinCertificateExpires",alertstate="firing"})
        eval_time: 65m
        exp_samples:
          - {labels: '{instance="long"}', value: 1}
          - {labels: '{instance="older"}', value: 1}

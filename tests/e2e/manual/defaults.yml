# Every block that has defaults, with little more than its required keys. Only parsed, never run.
global:
  http_config: {authorization: {credentials: x}, tls_config: {}}
route: {receiver: x}
receivers:
  - name: x
    discord_configs: [{webhook_url_file: x}]
    email_configs: [{to: a@x.invalid, from: b@x.invalid, smarthost: 'x.invalid:25', threading: {}}]
    incidentio_configs: [{url_file: x}]
    jira_configs:
      - {api_url: 'http://x.invalid', project: x, issue_type: x}
      - {api_url: 'http://x.invalid', project: x, issue_type: x, summary: {template: x}, description: {template: x}}
    mattermost_configs: [{webhook_url_file: x, priority: {}, fields: [{title: x, value: x}], attachments: [{}]}]
    msteams_configs: [{webhook_url_file: x}]
    msteamsv2_configs: [{webhook_url_file: x}]
    opsgenie_configs: [{api_key: x}]
    pagerduty_configs: [{routing_key: x}]
    pushover_configs: [{user_key: x, token: x}]
    rocketchat_configs: [{token: x, token_id: x, actions: [{}]}]
    slack_configs: [{api_url_file: x}]
    sns_configs: [{topic_arn: x, sigv4: {}}]
    telegram_configs: [{bot_token: x, chat_id: 1}]
    victorops_configs: [{api_key: x, routing_key: x}]
    webex_configs: [{room_id: x, http_config: {authorization: {credentials: x}}}]
    webhook_configs: [{url_file: x}]
    wechat_configs: [{api_secret: x, corp_id: x}]
tracing: {endpoint: 'x.invalid:4317'}
event_recorder:
  webhook_outputs: [{name: x, url: 'http://x.invalid', batch: true}]
  kafka_outputs: [{name: x, brokers: ['x.invalid:9092'], topic: x}]

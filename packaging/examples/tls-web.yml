# HTTPS and passwords for a node's port 9093. Save this file as /etc/tocsin/web.yml, add
# --web.config.file=/etc/tocsin/web.yml to ARGS, and restart the node.
# Later changes to this file apply without a restart.
tls_server_config:
  cert_file: /etc/tocsin/tls/node.crt
  key_file: /etc/tocsin/tls/node.key
  min_version: TLS12

# Replace this placeholder. `tocsin secret hash` prints the hash of a password on standard input.
basic_auth_users:
  prometheus: $2y$10$X0h1gDsPszWURQaxFh.zoubFi6DXncSjhoQNJgRrnGs7EsimhC7zG

# Users who can view everything but change nothing. Each must also be in basic_auth_users.
# Alertmanager rejects this key.
# read_only_users: [wallboard]

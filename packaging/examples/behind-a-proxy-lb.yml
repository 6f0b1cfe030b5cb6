# lb.yml for a balancer behind another proxy on the same host.
# The proxy terminates TLS and sends the PROXY protocol header.
# On each node, add --web.external-url=https://alerts.example.com/ to ARGS.
frontends:
  - name: alertmanager_frontend
    bind: ["127.0.0.1:9093"]
    # Trust the PROXY protocol header only from these addresses.
    proxy_from: ["127.0.0.0/8"]
    forward_for: {enabled: true, if_none: true}

backends:
  - name: alertmanager_backend
    servers:
      - "203.0.113.10:9093"
      - "203.0.113.11:9093"
      - "203.0.113.12:9093"

stats:
  bind: ["127.0.0.1:8404"]
  uri: /stats

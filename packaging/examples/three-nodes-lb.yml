# lb.yml for three nodes, with the settings that HAProxy guides commonly recommend.
frontends:
  - name: alertmanager_frontend
    bind: ["*:9093"]
    default_backend: alertmanager_backend

backends:
  - name: alertmanager_backend
    balance: roundrobin
    retries: 3
    redispatch: true
    health_check: {method: GET, path: /-/healthy, expect: [200], interval: 10s, fall: 3, rise: 2}
    servers:
      - {name: alertmanager1, address: "203.0.113.10:9093"}
      - {name: alertmanager2, address: "203.0.113.11:9093"}
      - {name: alertmanager3, address: "203.0.113.12:9093"}

stats:
  bind: ["*:8404"]
  uri: /stats
  refresh: 30s
  admin: {mode: token}

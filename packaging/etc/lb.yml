# Configuration of the balancer. `man tocsin-lb.yml` lists all settings. After a change:
#   sudo -u tocsin tocsin lb --config.check --config.file=/etc/tocsin/lb.yml
#   sudo systemctl reload tocsin-lb

frontends:
  - name: alertmanager_frontend
    # The address for Prometheus, browsers and amtool.
    bind: ["*:9093"]

# List your nodes as servers. The balancer does not start without servers.
# backends:
#   - name: alertmanager_backend
#     balance: roundrobin
#     health_check: {path: /-/healthy, interval: 10s, fall: 3, rise: 2}
#     servers:
#       - {name: alertmanager1, address: "203.0.113.10:9093"}
#       - {name: alertmanager2, address: "203.0.113.11:9093"}
#       - {name: alertmanager3, address: "203.0.113.12:9093"}

# Anyone can read the stats dashboard. Admin actions require the token from `sudo tocsin lb token`.
stats:
  bind: ["*:8404"]
  uri: /stats
  refresh: 30s
  admin: {mode: token}

"""The nodes' configuration, and the ports of the servers around the cluster."""
from launcher.cluster import Node

GROUP_WAIT = 2.0
GROUP_INTERVAL = 10.0

SINK_PORT = 19080
METRIC_PORT = 19090
PROMETHEUS_PORT = 19091

CONFIG = """\
global: {{resolve_timeout: 12s}}
route:
  receiver: first
  group_by: [alertname]
  group_wait: 2s
  group_interval: 10s
  repeat_interval: {repeat}
{routes}receivers:
- name: first
  webhook_configs: [{{url: 'http://{sink}/first'}}]
- name: second
  webhook_configs: [{{url: 'http://{sink}/second'}}]
"""


def configure(node: Node, sink_host: str, routes: str = "", repeat: str = "1h") -> None:
    sink = f"{sink_host}:{SINK_PORT}"
    node.config_file.write_text(CONFIG.format(sink=sink, routes=routes, repeat=repeat))


def identify(node: Node) -> None:
    """Makes the node's name appear in its notifications and in the list of members."""
    node.command.append(f"--web.external-url=http://{node.name}")
    node.command.append(f"--cluster.peer-name={node.name}")

# Values for the Helm chart kube-prometheus-stack that replace Alertmanager with Tocsin.
# The manual's page "Kubernetes" explains how to build the image and create the Secret.
alertmanager:
  podDisruptionBudget:
    enabled: true
    minAvailable: 2

  alertmanagerSpec:
    image:
      registry: registry.example
      repository: tocsin
      tag: "3.0.0"
    # The Alertmanager version that Tocsin is compatible with. Without this key, the chart would
    # give the operator the image's tag as the version.
    version: v0.35.0
    replicas: 3

    secrets: [tocsin-cluster]
    additionalArgs:
      - {name: cluster.secret-file, value: /etc/alertmanager/secrets/tocsin-cluster/secret}
      # Raises HeartbeatLost when the chart's Watchdog alert stops arriving.
      - {name: alerts.heartbeat, value: 'alertname="Watchdog"'}

    # Keeps alerts and silences when all pods stop at once.
    storage:
      volumeClaimTemplate:
        spec:
          accessModes: [ReadWriteOnce]
          resources: {requests: {storage: 1Gi}}

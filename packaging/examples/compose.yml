# Three nodes and the balancer on one Docker host. The manual's page "Containers" explains how to
# create config/alertmanager.yml, cluster.secret and .env.
name: tocsin

x-container: &container
  image: tocsin
  # The image is built locally. For an image in your registry, remove this line and `build`.
  pull_policy: never
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-node: &node
  <<: *container
  secrets: [cluster]
  stop_grace_period: 30s

services:
  node1:
    <<: *node
    # The root of the repository. All four services use the resulting image.
    build: ../..
    command:
      - node
      - --cluster.peer-name=node1
      - --cluster.peer=node2:9094
      - --cluster.peer=node3:9094
      - --cluster.secret-file=/run/secrets/cluster
      # The balancer's URL, for links in notifications.
      - &external-url --web.external-url=http://localhost:9093
    volumes: ["./config:/etc/tocsin:ro", "node1:/data"]

  node2:
    <<: *node
    command:
      - node
      - --cluster.peer-name=node2
      - --cluster.peer=node1:9094
      - --cluster.peer=node3:9094
      - --cluster.secret-file=/run/secrets/cluster
      - *external-url
    volumes: ["./config:/etc/tocsin:ro", "node2:/data"]

  node3:
    <<: *node
    command:
      - node
      - --cluster.peer-name=node3
      - --cluster.peer=node1:9094
      - --cluster.peer=node2:9094
      - --cluster.secret-file=/run/secrets/cluster
      - *external-url
    volumes: ["./config:/etc/tocsin:ro", "node3:/data"]

  lb:
    <<: *container
    command:
      - lb
      - --backend=node1:9093,name=node1
      - --backend=node2:9093,name=node2
      - --backend=node3:9093,name=node3
      - --admin.socket=
      - --server-state-file=/data/servers.state
    environment:
      TOCSIN_LB_ADMIN_TOKEN: ${TOCSIN_LB_ADMIN_TOKEN:?write the admin token to .env}
    # Remove "127.0.0.1:" to admit other hosts. Anyone who reaches port 9093 can silence alerts.
    ports: ["127.0.0.1:9093:9093", "127.0.0.1:8404:8404"]
    volumes: ["lb:/data"]
    depends_on: [node1, node2, node3]
    stop_grace_period: 60s

secrets:
  cluster:
    file: ./cluster.secret

volumes:
  node1:
  node2:
  node3:
  lb:

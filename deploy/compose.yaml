# Two directors, four workers, a load generator and Prometheus. README.md describes how to use it.
#
#   deploy/create-secrets
#   docker build --file deploy/Dockerfile --tag rpcnet-deploy .
#   docker compose --file deploy/compose.yaml up --detach

x-program: &program
  image: rpcnet-deploy
  restart: unless-stopped
  # Longer than the program waits for calls in flight, 25 s.
  stop_grace_period: 30s
  read_only: true
  cap_drop: [ALL]
  secrets: [ca.pem, node.pem, node-key.pem, cluster-key]

x-client: &client
  RPCNET_CLIENT_CA_CERT: /run/secrets/ca.pem
  RPCNET_CLIENT_CERT: /run/secrets/node.pem
  RPCNET_CLIENT_KEY: /run/secrets/node-key.pem
  RPCNET_CLIENT_SERVER_NAME: node.internal
  RPCNET_ADMIN_ADDR: 0.0.0.0:9464

x-node: &node
  <<: *client
  RPCNET_SERVER_BIND_ADDR: 0.0.0.0:7443
  RPCNET_SERVER_TCP_FALLBACK: "true"
  RPCNET_SERVER_CERT: /run/secrets/node.pem
  RPCNET_SERVER_KEY: /run/secrets/node-key.pem
  RPCNET_SERVER_CLIENT_CA_CERT: /run/secrets/ca.pem
  RPCNET_CLUSTER_KEY: /run/secrets/cluster-key
  # The name of all directors, so that nodes can join while one of them is down.
  RPCNET_CLUSTER_SEEDS: directors:7443

services:
  director-1: &director
    <<: *program
    command: director
    environment: { <<: *node, RPCNET_CLUSTER_NODE_ID: director-1, RPCNET_CLUSTER_TAGS: role=director }
    networks: { cluster: { aliases: [directors] }, monitoring: {} }
  director-2:
    <<: *director
    environment: { <<: *node, RPCNET_CLUSTER_NODE_ID: director-2, RPCNET_CLUSTER_TAGS: role=director }

  worker-1: &worker
    <<: *program
    command: worker
    environment: { <<: *node, RPCNET_CLUSTER_NODE_ID: worker-1, RPCNET_CLUSTER_TAGS: role=worker }
    networks: [cluster, monitoring]
  worker-2:
    <<: *worker
    environment: { <<: *node, RPCNET_CLUSTER_NODE_ID: worker-2, RPCNET_CLUSTER_TAGS: role=worker }
  worker-3:
    <<: *worker
    environment: { <<: *node, RPCNET_CLUSTER_NODE_ID: worker-3, RPCNET_CLUSTER_TAGS: role=worker }
  worker-4:
    <<: *worker
    environment: { <<: *node, RPCNET_CLUSTER_NODE_ID: worker-4, RPCNET_CLUSTER_TAGS: role=worker }

  load:
    <<: *program
    command: load
    environment: { <<: *client, DIRECTORS: directors:7443, CALLS_PER_SECOND: 100 }
    networks: [cluster, monitoring]
    # It has no server that could be probed.
    healthcheck: { disable: true }

  prometheus:
    image: prom/prometheus:v3.16.0
    restart: unless-stopped
    volumes:
      - ${PROMETHEUS_FOLDER:-./prometheus}:/etc/prometheus:ro
    ports: ["127.0.0.1:9090:9090"]
    networks: [monitoring]

  # Only with `--profile grafana`.
  grafana:
    image: grafana/grafana:13.4.0
    profiles: [grafana]
    restart: unless-stopped
    volumes:
      - ./grafana/provisioning:/etc/grafana/provisioning:ro
      - ./grafana/dashboards:/var/lib/grafana/dashboards:ro
    ports: ["127.0.0.1:3000:3000"]
    networks: [monitoring]

networks:
  cluster: {}
  monitoring: {}

secrets:
  ca.pem: { file: ./secrets/ca.pem }
  node.pem: { file: ./secrets/node.pem }
  node-key.pem: { file: ./secrets/node-key.pem }
  cluster-key: { file: ./secrets/cluster-key }

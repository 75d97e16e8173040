# The settings of all nodes. The secret `rpcnet` contains the files that deploy/create-secrets creates: see README.md.
apiVersion: v1
kind: ConfigMap
metadata:
  name: rpcnet
data:
  # `[::]` serves IPv4 and IPv6. On nodes whose kernel has no IPv6, use `0.0.0.0`.
  RPCNET_ADMIN_ADDR: "[::]:9464"
  RPCNET_SERVER_BIND_ADDR: "[::]:7443"
  RPCNET_SERVER_TCP_FALLBACK: "true"
  # The same address. Without it, an IPv6 address of the pod cannot be advertised.
  RPCNET_CLUSTER_SERVER_ADDR: "[::]:7443"
  RPCNET_SERVER_CERT: /run/secrets/rpcnet/node.pem
  RPCNET_SERVER_KEY: /run/secrets/rpcnet/node-key.pem
  RPCNET_SERVER_CLIENT_CA_CERT: /run/secrets/rpcnet/ca.pem
  # Kubernetes replaces the files when the secret changes.
  RPCNET_SERVER_CERTIFICATE_RELOAD_INTERVAL: 1m
  RPCNET_CLIENT_CA_CERT: /run/secrets/rpcnet/ca.pem
  RPCNET_CLIENT_CERT: /run/secrets/rpcnet/node.pem
  RPCNET_CLIENT_KEY: /run/secrets/rpcnet/node-key.pem
  RPCNET_CLIENT_CERTIFICATE_RELOAD_INTERVAL: 1m
  RPCNET_CLIENT_SERVER_NAME: node.internal
  RPCNET_CLUSTER_KEY: /run/secrets/rpcnet/cluster-key
  RPCNET_CLUSTER_SEEDS: seeds:7443

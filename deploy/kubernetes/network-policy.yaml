# Nodes accept calls from pods with the label `rpcnet-client: "true"`, gossip from each other, and Prometheus.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: rpcnet
spec:
  podSelector:
    matchLabels: { app.kubernetes.io/name: rpcnet }
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector: { matchLabels: { app.kubernetes.io/name: rpcnet } }
      ports:
        - { port: 7443, protocol: UDP }
        - { port: 7443, protocol: TCP }
        - { port: 7444, protocol: UDP }
    - from:
        - namespaceSelector: {}
          podSelector: { matchLabels: { rpcnet-client: "true" } }
      ports:
        - { port: 7443, protocol: UDP }
        - { port: 7443, protocol: TCP }
    - from:
        - namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: monitoring } }
      ports:
        - { port: 9464, protocol: TCP }

# The load generator of the test. Its secret has the keys `ca.pem`, `client.pem` and `client-key.pem`.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: load
spec:
  selector: { matchLabels: { rpcnet-client: "true" } }
  template:
    metadata:
      labels: { rpcnet-client: "true" }
    spec:
      automountServiceAccountToken: false
      securityContext: { runAsNonRoot: true, runAsUser: 65532, fsGroup: 65532, seccompProfile: { type: RuntimeDefault } }
      containers:
        - name: load
          image: rpcnet-deploy:latest
          args: [load]
          envFrom: [{ configMapRef: { name: load } }]
          env:
            - { name: RPCNET_ADMIN_ADDR, value: "0.0.0.0:9464" }
            - { name: CALLS_PER_SECOND, value: "50" }
            - { name: SUBSCRIPTIONS, value: "4" }
            - { name: RPCNET_CLIENT_CA_CERT, value: /certs/ca.pem }
            - { name: RPCNET_CLIENT_CERT, value: /certs/client.pem }
            - { name: RPCNET_CLIENT_KEY, value: /certs/client-key.pem }
          securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
          volumeMounts: [{ name: certs, mountPath: /certs }]
      volumes: [{ name: certs, secret: { secretName: load, defaultMode: 0440 } }]

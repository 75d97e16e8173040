# Runs the server in Kubernetes 1.30 or later. README.md has the commands. Clients connect to `tcp://{service}:7443`.
apiVersion: v1
kind: Service
metadata:
  name: {service}
spec:
  selector: { app.kubernetes.io/name: {service} }
  # No UDP: kube-proxy would cut the QUIC connections of a pod that turns unready, with their calls.
  ports: [{ name: calls, port: 7443, protocol: TCP, appProtocol: tls }]
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {service}
spec:
  replicas: 2
  selector:
    matchLabels: { app.kubernetes.io/name: {service} }
  # Each new pod is ready before an old one stops.
  strategy: { rollingUpdate: { maxSurge: 1, maxUnavailable: 0 } }
  template:
    metadata:
      labels: { app.kubernetes.io/name: {service} }
    spec:
      # Longer than `preStop` and the server's DRAIN_TIMEOUT together.
      terminationGracePeriodSeconds: 30
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        fsGroup: 65532
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: server
          # Give each build a new tag: a node never pulls a tag again.
          image: {image}:0.1.0
          imagePullPolicy: IfNotPresent
          env:
            # `[::]` serves IPv4 and IPv6. On nodes whose kernel has no IPv6, use `0.0.0.0`.
            - { name: RPCNET_SERVER_BIND_ADDR, value: "[::]:7443" }
            - { name: RPCNET_SERVER_TCP_ONLY, value: "true" }
            - { name: RPCNET_SERVER_PROBE_ADDR, value: "[::]:9464" }
            - { name: RPCNET_SERVER_CERT, value: /certs/server.pem }
            - { name: RPCNET_SERVER_KEY, value: /certs/server-key.pem }
            - { name: RPCNET_SERVER_CLIENT_CA_CERT, value: /certs/ca.pem }
            # Kubernetes replaces the files when the secret changes.
            - { name: RPCNET_SERVER_CERTIFICATE_RELOAD_INTERVAL, value: 1m }
            # A connection stays with its pod. Replacing it gives new pods their share.
            - { name: RPCNET_SERVER_MAX_CONNECTION_AGE, value: 5m }
          ports:
            - { name: calls, containerPort: 7443 }
            - { name: probes, containerPort: 9464 }
          livenessProbe:
            httpGet: { path: /livez, port: probes }
            timeoutSeconds: 5
          readinessProbe:
            httpGet: { path: /readyz, port: probes }
            periodSeconds: 5
          lifecycle:
            # Lets the service forget the pod. Then the server drains, and its clients reconnect to other pods.
            preStop: { sleep: { seconds: 5 } }
          resources:
            requests: { cpu: 100m, memory: 64Mi }
            limits: { memory: 512Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts: [{ name: certs, mountPath: /certs, readOnly: true }]
      volumes:
        - name: certs
          secret: { secretName: {service}, defaultMode: 0440 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {service}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: {service} }

apiVersion: v1
kind: Service
metadata:
  name: directors
spec:
  # Headless: clients connect to the pods themselves, because a load balancer would have to keep QUIC connections together.
  clusterIP: None
  selector: { app.kubernetes.io/name: rpcnet, app.kubernetes.io/component: director }
  ports:
    - { name: calls, port: 7443, protocol: UDP }
    - { name: calls-tcp, port: 7443, protocol: TCP }
---
apiVersion: v1
kind: Service
metadata:
  name: seeds
spec:
  clusterIP: None
  # Nodes join through pods that are not ready yet. Otherwise, the first nodes could never join.
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: rpcnet, app.kubernetes.io/component: director }
  ports:
    - { name: calls, port: 7443, protocol: UDP }
    - { name: calls-tcp, port: 7443, protocol: TCP }
    - { name: gossip, port: 7444, protocol: UDP }
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: director
spec:
  replicas: 2
  selector:
    matchLabels: { app.kubernetes.io/name: rpcnet, app.kubernetes.io/component: director }
  # Each new pod is ready before an old one stops.
  strategy: { rollingUpdate: { maxSurge: 1, maxUnavailable: 0 } }
  # DNS may cache the service's addresses for 30 s. No cached answer must list only pods that have stopped.
  minReadySeconds: 35
  template:
    metadata:
      labels: { app.kubernetes.io/name: rpcnet, app.kubernetes.io/component: director }
    spec:
      # The program waits for calls in flight for 25 s, after the 3 s of `preStop`.
      terminationGracePeriodSeconds: 35
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        fsGroup: 65532
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app.kubernetes.io/name: rpcnet, app.kubernetes.io/component: director }
      containers:
        - name: director
          image: rpcnet-deploy
          args: [director]
          envFrom: [{ configMapRef: { name: rpcnet } }]
          env:
            - { name: POD_IP, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
            - { name: RPCNET_CLUSTER_ADVERTISE_SERVER_ADDR, value: "[$(POD_IP)]:7443" }
            - { name: RPCNET_CLUSTER_NODE_ID, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: RPCNET_CLUSTER_TAGS, value: role=director }
          ports:
            - { name: calls, containerPort: 7443, protocol: UDP }
            - { name: calls-tcp, containerPort: 7443, protocol: TCP }
            - { name: gossip, containerPort: 7444, protocol: UDP }
            - { name: admin, containerPort: 9464 }
          startupProbe:
            exec: { command: [/bin/rpcnet, probe, "localhost:7443", --timeout, 2s] }
            timeoutSeconds: 3
            periodSeconds: 1
            failureThreshold: 60
          livenessProbe:
            exec: { command: [/bin/rpcnet, probe, "localhost:7443", --timeout, 4s] }
            timeoutSeconds: 5
            periodSeconds: 10
          readinessProbe:
            httpGet: { path: /readyz, port: admin }
            periodSeconds: 5
          lifecycle:
            # Lets the service forget the pod before it stops. Then the program drains: its clients move their calls to other pods.
            preStop: { sleep: { seconds: 3 } }
          resources:
            requests: { cpu: 250m, memory: 64Mi }
            # The budget for messages is an eighth of this, and includes the requests that wait for a worker.
            limits: { memory: 1Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts: [{ name: secrets, mountPath: /run/secrets/rpcnet, readOnly: true }]
      volumes:
        - name: secrets
          secret: { secretName: rpcnet, defaultMode: 0440 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: director
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: rpcnet, app.kubernetes.io/component: director }

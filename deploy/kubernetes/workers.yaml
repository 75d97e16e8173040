apiVersion: v1
kind: Service
metadata:
  name: workers
spec:
  # Headless: clients connect to the pods themselves, because a load balancer would have to keep QUIC connections together.
  clusterIP: None
  # Nodes join through pods that are not ready yet. Otherwise, the first nodes could never join.
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: rpcnet, app.kubernetes.io/component: worker }
  ports:
    - { name: calls, port: 7443, protocol: UDP }
    - { name: calls-tcp, port: 7443, protocol: TCP }
    - { name: gossip, port: 7444, protocol: UDP }
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: worker
spec:
  selector:
    matchLabels: { app.kubernetes.io/name: rpcnet, app.kubernetes.io/component: worker }
  # Each new pod is ready before an old one stops.
  strategy: { rollingUpdate: { maxSurge: 1, maxUnavailable: 0 } }
  # DNS may cache the service's addresses for 30 s. No cached answer must list only pods that have stopped.
  minReadySeconds: 35
  template:
    metadata:
      labels: { app.kubernetes.io/name: rpcnet, app.kubernetes.io/component: worker }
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
            matchLabels: { app.kubernetes.io/name: rpcnet, app.kubernetes.io/component: worker }
      containers:
        - name: worker
          image: rpcnet-deploy
          args: [worker]
          envFrom: [{ configMapRef: { name: rpcnet } }]
          env:
            - { name: POD_IP, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
            - { name: RPCNET_CLUSTER_ADVERTISE_SERVER_ADDR, value: "[$(POD_IP)]:7443" }
            - { name: RPCNET_CLUSTER_NODE_ID, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: RPCNET_CLUSTER_TAGS, value: role=worker }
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
            limits: { memory: 512Mi }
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
  name: worker
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: rpcnet, app.kubernetes.io/component: worker }
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: worker
spec:
  scaleTargetRef: { apiVersion: apps/v1, kind: Deployment, name: worker }
  minReplicas: 4
  maxReplicas: 20
  metrics:
    # For fast calls. The number of calls in progress does not include those that complete at their first poll.
    - type: Resource
      resource: { name: cpu, target: { type: Utilization, averageUtilization: 70 } }
    # For calls that wait. Needs prometheus-adapter, which serves `rpcnet_server_calls` with the values in
    # prometheus-adapter.yaml.
    - type: Pods
      pods:
        metric: { name: rpcnet_server_calls }
        target: { type: AverageValue, averageValue: "50" }
    # For workers with slots, whose surplus calls wait at the directors. Set the target to about 75% of a worker's slots.
    - type: External
      external:
        metric: { name: rpcnet_slot_demand }
        target: { type: AverageValue, averageValue: "6" }
  behavior:
    scaleDown: { stabilizationWindowSeconds: 300 }

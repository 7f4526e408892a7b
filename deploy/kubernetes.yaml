# Tidegate in Kubernetes without Helm: 3 to 10 pods, which keep their counts in your Redis or Valkey.
#
#   kubectl create secret generic tidegate-redis --from-literal=url=redis://:PASSWORD@HOST:6379
#   kubectl apply -f deploy/kubernetes.yaml
#
# Set `image` to the image that you pushed. The limits are in the ConfigMap; after you changed them, start new pods:
#
#   kubectl rollout restart deployment/tidegate
#
# Written by `npm run generate` from deploy/helm, which has more options. docs/kubernetes.md describes both.

apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: tidegate
  labels:
    app.kubernetes.io/name: tidegate
    app.kubernetes.io/instance: tidegate
    app.kubernetes.io/version: "0.4.0"
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: tidegate
      app.kubernetes.io/instance: tidegate
  policyTypes: [Ingress]
  ingress:
    - ports: [{ port: http }, { port: grpc }]
      from:
        - namespaceSelector: {}
    - ports: [{ port: metrics }]
      from:
        - namespaceSelector: {}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: tidegate
  labels:
    app.kubernetes.io/name: tidegate
    app.kubernetes.io/instance: tidegate
    app.kubernetes.io/version: "0.4.0"
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: tidegate
      app.kubernetes.io/instance: tidegate
  # Pods that are not ready never block the maintenance of a machine.
  unhealthyPodEvictionPolicy: AlwaysAllow
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tidegate
  labels:
    app.kubernetes.io/name: tidegate
    app.kubernetes.io/instance: tidegate
    app.kubernetes.io/version: "0.4.0"
automountServiceAccountToken: false
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: tidegate
  labels:
    app.kubernetes.io/name: tidegate
    app.kubernetes.io/instance: tidegate
    app.kubernetes.io/version: "0.4.0"
data:
  tidegate.yaml: |
    # Every pod may use any key's limit without a token. docs/access.md shows how to list your callers instead.
    access: { anonymous: { permissions: [check, reserve] } }
    policies:
      api:
        limits:
          - { algorithm: token-bucket, capacity: 100, refill: 10/s }
      login:
        limits:
          - { algorithm: token-bucket, capacity: 5, refill: 5/m }
---
# Gives each connection to one pod. That is enough for HTTP.
apiVersion: v1
kind: Service
metadata:
  name: tidegate
  labels:
    app.kubernetes.io/name: tidegate
    app.kubernetes.io/instance: tidegate
    app.kubernetes.io/version: "0.4.0"
spec:
  selector:
    app.kubernetes.io/name: tidegate
    app.kubernetes.io/instance: tidegate
  ports:
    - { name: http, port: 8080, targetPort: http }
    - { name: grpc, port: 8081, targetPort: grpc }
---
# Has the addresses of all ready pods. A gRPC client keeps one connection for all its calls, so it uses a single pod
# unless it balances them itself: dns:///tidegate-headless:8081 with the policy round_robin.
apiVersion: v1
kind: Service
metadata:
  name: tidegate-headless
  labels:
    app.kubernetes.io/name: tidegate
    app.kubernetes.io/instance: tidegate
    app.kubernetes.io/version: "0.4.0"
spec:
  clusterIP: None
  selector:
    app.kubernetes.io/name: tidegate
    app.kubernetes.io/instance: tidegate
  ports:
    - { name: grpc, port: 8081, targetPort: grpc }
    - { name: metrics, port: 8082, targetPort: metrics }
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: tidegate
  labels:
    app.kubernetes.io/name: tidegate
    app.kubernetes.io/instance: tidegate
    app.kubernetes.io/version: "0.4.0"
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: tidegate
      app.kubernetes.io/instance: tidegate
  # A new pod must be ready before an old one stops. If new pods never get ready, the old ones go on.
  strategy:
    rollingUpdate: { maxSurge: 25%, maxUnavailable: 0 }
  # gRPC clients must find a new pod before the last old one stops. DNS caches last 30 s, and a client waits 30 s
  # between two lookups.
  minReadySeconds: 30
  template:
    metadata:
      labels:
        app.kubernetes.io/name: tidegate
        app.kubernetes.io/instance: tidegate
        app.kubernetes.io/version: "0.4.0"
      annotations:
        # A new pod gets the changes from Redis or from its peers, so this volume need not keep a machine running.
        cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: data
        prometheus.io/port: "8082"
        prometheus.io/scheme: http
        prometheus.io/scrape: "true"
    spec:
      serviceAccountName: tidegate
      automountServiceAccountToken: false
      # Kubernetes would set variables for each Service, and some have the names of settings, such as TIDEGATE_HTTP_PORT.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: { type: RuntimeDefault }
      volumes:
        - name: config
          configMap: { name: tidegate }
        - name: data
          emptyDir: { sizeLimit: 2Gi }
      # 5 s of preStop, 5 s of drain delay, 10 s for calls in flight, and a reserve.
      terminationGracePeriodSeconds: 30
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: tidegate
              app.kubernetes.io/instance: tidegate
          matchLabelKeys: [pod-template-hash]
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: tidegate
              app.kubernetes.io/instance: tidegate
          matchLabelKeys: [pod-template-hash]
      containers:
        - name: tidegate
          image: tidegate:0.4.0
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          env:
            # For this time, a pod that stops closes each HTTP connection after its next answer.
            - { name: TIDEGATE_DRAIN_DELAY, value: 5s }
            - name: TIDEGATE_STORE
              valueFrom:
                secretKeyRef: { name: tidegate-redis, key: url }
            - name: TIDEGATE_EXPECTED_NODES
              value: "3"
          resources:
            limits:
              memory: 2Gi
            requests:
              cpu: 250m
              memory: 512Mi
          volumeMounts:
            - { name: config, mountPath: /etc/tidegate, readOnly: true }
            - { name: data, mountPath: /var/lib/tidegate }
          ports:
            - { name: http, containerPort: 8080 }
            - { name: grpc, containerPort: 8081 }
            - { name: metrics, containerPort: 8082 }
          # On the HTTP port of a busy pod, a probe would wait behind the new connections of all clients.
          startupProbe:
            httpGet: { path: /healthz, port: metrics, scheme: HTTP }
            periodSeconds: 1
            timeoutSeconds: 10
            failureThreshold: 180
          # A restart does not help a pod that is only busy, so it takes three minutes without an answer.
          livenessProbe:
            httpGet: { path: /healthz, port: metrics, scheme: HTTP }
            periodSeconds: 30
            timeoutSeconds: 30
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: metrics, scheme: HTTP }
            periodSeconds: 5
            timeoutSeconds: 5
          lifecycle:
            # Within this time clients stop using the pod. Without it they would be refused while the pod stops.
            preStop:
              sleep: { seconds: 5 }
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: tidegate
  labels:
    app.kubernetes.io/name: tidegate
    app.kubernetes.io/instance: tidegate
    app.kubernetes.io/version: "0.4.0"
spec:
  scaleTargetRef: { apiVersion: apps/v1, kind: Deployment, name: tidegate }
  minReplicas: 3
  maxReplicas: 10
  metrics:
    - type: Resource
      resource:
        name: cpu
        target: { type: AverageValue, averageValue: 700m }

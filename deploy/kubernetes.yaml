# Tidegate in Kubernetes without Helm: 3 to 10 pods, which keep their counts in your Redis or Valkey.
#
#   kubectl create secret generic tidegate-redis --from-literal=url=redis://:PASSWORD@HOST:6379
#   kubectl apply -f deploy/kubernetes.yaml
#
# Set `image` to the image that you pushed. The limits are in the ConfigMap; after you changed them, start new pods:
#
#   kubectl rollout restart deployment/tidegate
#
# Written by `npm run manifests` from deploy/helm, which has more options. docs/kubernetes.md describes both.

apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: tidegate
  labels:
    app.kubernetes.io/name: tidegate
    app.kubernetes.io/instance: tidegate
    app.kubernetes.io/version: "0.1.0"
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
    app.kubernetes.io/version: "0.1.0"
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
    app.kubernetes.io/version: "0.1.0"
automountServiceAccountToken: false
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: tidegate
  labels:
    app.kubernetes.io/name: tidegate
    app.kubernetes.io/instance: tidegate
    app.kubernetes.io/version: "0.1.0"
data:
  tidegate.yaml: |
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
    app.kubernetes.io/version: "0.1.0"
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
    app.kubernetes.io/version: "0.1.0"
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
    app.kubernetes.io/version: "0.1.0"
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: tidegate
      app.kubernetes.io/instance: tidegate
  # A new pod must be ready before an old one stops. If new pods never get ready, the old ones go on.
  strategy:
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 }
  template:
    metadata:
      labels:
        app.kubernetes.io/name: tidegate
        app.kubernetes.io/instance: tidegate
        app.kubernetes.io/version: "0.1.0"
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
      # 5 s of preStop, 10 s for calls in flight, and a reserve.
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
          image: tidegate:0.1.0
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          env:
            - name: TIDEGATE_STORE
              valueFrom:
                secretKeyRef: { name: tidegate-redis, key: url }
            - name: TIDEGATE_EXPECTED_NODES
              value: "3"
          ports:
            - { name: http, containerPort: 8080 }
            - { name: grpc, containerPort: 8081 }
            - { name: metrics, containerPort: 8082 }
          startupProbe:
            httpGet: { path: /healthz, port: http, scheme: HTTP }
            periodSeconds: 1
            failureThreshold: 60
          livenessProbe:
            httpGet: { path: /healthz, port: http, scheme: HTTP }
            timeoutSeconds: 5
          readinessProbe:
            httpGet: { path: /readyz, port: http, scheme: HTTP }
            periodSeconds: 5
            timeoutSeconds: 2
          lifecycle:
            # Within this time clients stop using the pod. Without it they would be refused while the pod stops.
            preStop:
              sleep: { seconds: 5 }
          resources:
            limits:
              memory: 512Mi
            requests:
              cpu: 250m
              memory: 512Mi
          volumeMounts:
            - { name: config, mountPath: /etc/tidegate, readOnly: true }
            - { name: data, mountPath: /var/lib/tidegate }
      volumes:
        - name: config
          configMap: { name: tidegate }
        - name: data
          emptyDir: { sizeLimit: 2Gi }
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: tidegate
  labels:
    app.kubernetes.io/name: tidegate
    app.kubernetes.io/instance: tidegate
    app.kubernetes.io/version: "0.1.0"
spec:
  scaleTargetRef: { apiVersion: apps/v1, kind: Deployment, name: tidegate }
  minReplicas: 3
  maxReplicas: 10
  metrics:
    - type: Resource
      resource:
        name: cpu
        target: { type: AverageValue, averageValue: 700m }

{{- if .Values.enabled -}}
{{- $name := include "tidegate.name" . }}
{{- $counts := .Values.counts }}
{{- $pod := dict "Values" .Values "Chart" .Chart "name" $name "settings" $name "claim" .Values.data.volumeClaim }}
{{- $access := .Values.access }}
{{- $scheme := empty $access.tlsSecret | ternary "HTTP" "HTTPS" }}
{{- $fixed := omit (fromYaml .Values.config) "policies" "access" "forwardAuth" }}
{{- if hasKey $fixed "envoy" }}{{ $_ := set $fixed "envoy" true }}{{ end }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels: {{- include "tidegate.labels" . | nindent 4 }}
spec:
  {{- if not .Values.autoscaling.enabled }}
  replicas: {{ .Values.replicas }}
  {{- end }}
  selector:
    matchLabels: {{- include "tidegate.selector" . | nindent 6 }}
  # A new pod must be ready before an old one stops. If new pods never get ready, the old ones go on.
  strategy:
    rollingUpdate: { maxSurge: 25%, maxUnavailable: 0 }
  # gRPC clients must find a new pod before the last old one stops. DNS caches last 30 s, and a client waits 30 s
  # between two lookups.
  minReadySeconds: {{ eq (int .Values.replicas) 1 | ternary 60 30 }}
  template:
    metadata:
      labels: {{- include "tidegate.labels" . | nindent 8 }}
      annotations:
        # Pods reload policies, access, and the rules for proxies. Other settings change this value, and start new pods.
        checksum/settings: {{ list $fixed $counts.redisUrl (include "tidegate.tokenVariables" .) | toJson | sha256sum }}
        # A new pod gets the changes from Redis or from its peers, so this volume need not keep a machine running.
        cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: data
        {{- $scrape := dict "prometheus.io/scrape" "true" "prometheus.io/port" "8082" "prometheus.io/scheme" (lower $scheme) }}
        {{- with merge (dict) .Values.podAnnotations (ternary (dict) $scrape .Values.monitoring.serviceMonitor) }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      serviceAccountName: {{ $name }}
      {{- include "tidegate.pod" $pod | nindent 6 }}
      # 5 s of preStop, 5 s of drain delay, 10 s for calls in flight, and a reserve.
      terminationGracePeriodSeconds: 30
      topologySpreadConstraints:
        {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
        - topologyKey: {{ . }}
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "tidegate.selector" $ | nindent 14 }}
          matchLabelKeys: [pod-template-hash]
        {{- end }}
      containers:
        - name: tidegate
          {{- include "tidegate.container" $pod | nindent 10 }}
          ports:
            - { name: http, containerPort: 8080 }
            - { name: grpc, containerPort: 8081 }
            - { name: metrics, containerPort: 8082 }
            {{- with ($fixed.resp).port }}
            - { name: resp, containerPort: {{ . }} }
            {{- end }}
            {{- if $counts.gossipSecret }}
            - { name: peers, containerPort: 8083 }
            {{- end }}
          # On the HTTP port of a busy pod, a probe would wait behind the new connections of all clients.
          startupProbe:
            httpGet: { path: /healthz, port: metrics, scheme: {{ $scheme }} }
            periodSeconds: 1
            timeoutSeconds: 10
            failureThreshold: 180
          # A restart does not help a pod that is only busy, so it takes three minutes without an answer.
          livenessProbe:
            httpGet: { path: /healthz, port: metrics, scheme: {{ $scheme }} }
            periodSeconds: 30
            timeoutSeconds: 30
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: metrics, scheme: {{ $scheme }} }
            periodSeconds: 5
            timeoutSeconds: 5
          lifecycle:
            # Within this time clients stop using the pod. Without it they would be refused while the pod stops.
            preStop:
              sleep: { seconds: 5 }
{{- end }}

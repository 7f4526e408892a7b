{{- if .Values.enabled -}}
{{- $name := include "tidegate.name" . }}
{{- $counts := .Values.counts }}
{{- $hasRedis := or $counts.redisSecret $counts.redisUrl $counts.trialValkey }}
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
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 }
  template:
    metadata:
      labels: {{- include "tidegate.labels" . | nindent 8 }}
      annotations:
        # Pods reload policies and access. Other settings change this value, which starts new pods.
        checksum/settings: {{ list $fixed $counts.redisUrl (include "tidegate.tokenVariables" .) | toJson | sha256sum }}
        # A new pod gets the changes from Redis or from its peers, so this volume need not keep a machine running.
        cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: data
        {{- $scrape := dict "prometheus.io/scrape" "true" "prometheus.io/port" "8082" "prometheus.io/scheme" (lower $scheme) }}
        {{- with merge (dict) .Values.podAnnotations (ternary (dict) $scrape .Values.monitoring.serviceMonitor) }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      serviceAccountName: {{ $name }}
      automountServiceAccountToken: false
      # Kubernetes would set variables for each Service, and some have the names of settings, such as TIDEGATE_HTTP_PORT.
      enableServiceLinks: false
      securityContext: {{- include "tidegate.podSecurity" . | nindent 8 }}
      # 5 s of preStop, 10 s for calls in flight, and a reserve.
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
      {{- with .Values.pod }}
      {{- toYaml . | nindent 6 }}
      {{- end }}
      containers:
        - name: tidegate
          image: {{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
          securityContext: {{- include "tidegate.containerSecurity" . | nindent 12 }}
          env:
            {{- if $counts.trialValkey }}
            - name: TIDEGATE_STORE
              value: redis://{{ $name }}-valkey:6379
            {{- else if $hasRedis }}
            - name: TIDEGATE_STORE
              valueFrom:
                secretKeyRef: { name: {{ $counts.redisSecret | default $name }}, key: url }
            {{- end }}
            {{- if $hasRedis }}
            - name: TIDEGATE_EXPECTED_NODES
              value: {{ quote .Values.replicas }}
            {{- else if not (hasKey (fromYaml .Values.config) "coordination") }}
            - name: TIDEGATE_COORDINATION
              value: gossip
            {{- end }}
            {{- if $counts.gossipSecret }}
            - name: TIDEGATE_PEERS_DNS
              value: {{ $name }}-peers:8083
            - name: TIDEGATE_PEERS_SECRET
              valueFrom:
                secretKeyRef: { name: {{ $counts.gossipSecret }}, key: secret }
            - name: POD_IP
              valueFrom:
                fieldRef: { fieldPath: status.podIP }
            {{- end }}
            {{- if $access.tlsSecret }}
            - { name: TIDEGATE_TLS_CERT, value: /etc/tls/tls.crt }
            - { name: TIDEGATE_TLS_KEY, value: /etc/tls/tls.key }
            {{- end }}
            {{- if $access.clientCaSecret }}
            - { name: TIDEGATE_TLS_CLIENT_CA, value: /etc/client-ca/ca.crt }
            {{- end }}
            {{- if $counts.redisCaSecret }}
            - { name: TIDEGATE_REDIS_TLS_CA, value: /etc/redis-ca/ca.crt }
            {{- end }}
            {{- if $counts.redisTlsSecret }}
            - { name: TIDEGATE_REDIS_TLS_CERT, value: /etc/redis-tls/tls.crt }
            - { name: TIDEGATE_REDIS_TLS_KEY, value: /etc/redis-tls/tls.key }
            {{- end }}
            {{- with .Values.env }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- with $access.tokenSecret }}
          envFrom:
            - secretRef: { name: {{ . }} }
          {{- end }}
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
          startupProbe:
            httpGet: { path: /healthz, port: http, scheme: {{ $scheme }} }
            periodSeconds: 1
            failureThreshold: 60
          livenessProbe:
            httpGet: { path: /healthz, port: http, scheme: {{ $scheme }} }
            timeoutSeconds: 5
          readinessProbe:
            httpGet: { path: /readyz, port: http, scheme: {{ $scheme }} }
            periodSeconds: 5
            timeoutSeconds: 2
          lifecycle:
            # Within this time clients stop using the pod. Without it they would be refused while the pod stops.
            preStop:
              sleep: { seconds: 5 }
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - { name: config, mountPath: /etc/tidegate, readOnly: true }
            - { name: data, mountPath: /var/lib/tidegate }
            {{- if .Values.files }}
            - { name: files, mountPath: /mnt/tidegate, readOnly: true }
            {{- end }}
            {{- if $access.tlsSecret }}
            - { name: tls, mountPath: /etc/tls, readOnly: true }
            {{- end }}
            {{- if $access.clientCaSecret }}
            - { name: client-ca, mountPath: /etc/client-ca, readOnly: true }
            {{- end }}
            {{- if $counts.redisCaSecret }}
            - { name: redis-ca, mountPath: /etc/redis-ca, readOnly: true }
            {{- end }}
            {{- if $counts.redisTlsSecret }}
            - { name: redis-tls, mountPath: /etc/redis-tls, readOnly: true }
            {{- end }}
      volumes:
        - name: config
          configMap: { name: {{ $name }} }
        - name: data
          {{- with .Values.data.volumeClaim }}
          persistentVolumeClaim: { claimName: {{ . }} }
          {{- else }}
          emptyDir: { sizeLimit: 2Gi }
          {{- end }}
        {{- with .Values.files }}
        - name: files
          {{- toYaml . | nindent 10 }}
        {{- end }}
        {{- with $access.tlsSecret }}
        - name: tls
          secret: { secretName: {{ . }} }
        {{- end }}
        {{- with $access.clientCaSecret }}
        - name: client-ca
          secret: { secretName: {{ . }}, items: [{ key: ca.crt, path: ca.crt }] }
        {{- end }}
        {{- with $counts.redisCaSecret }}
        - name: redis-ca
          secret: { secretName: {{ . }}, items: [{ key: ca.crt, path: ca.crt }] }
        {{- end }}
        {{- with $counts.redisTlsSecret }}
        - name: redis-tls
          secret: { secretName: {{ . }} }
        {{- end }}
{{- end }}

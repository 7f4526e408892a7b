{{/* Name of all objects: the release's name, with "tidegate" in it. Leaves room for endings such as "-headless". */}}
{{- define "tidegate.name" -}}
{{- $name := .Release.Name -}}
{{- if not (contains "tidegate" $name) }}{{ $name = printf "%s-tidegate" $name }}{{ end -}}
{{- $name | trunc 50 | trimSuffix "-" -}}
{{- end }}

{{/* Labels by which Services and policies find the pods. They can never change. */}}
{{- define "tidegate.selector" -}}
app.kubernetes.io/name: tidegate
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{/* Labels of all objects. */}}
{{- define "tidegate.labels" -}}
{{ include "tidegate.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
{{- end }}

{{/* Labels of the trial Valkey. */}}
{{- define "tidegate.valkeySelector" -}}
app.kubernetes.io/name: valkey
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{/* Settings of a container that has no privileges. */}}
{{- define "tidegate.containerSecurity" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities: { drop: [ALL] }
{{- end }}

{{/* Settings of a pod that runs as an ordinary user. */}}
{{- define "tidegate.podSecurity" -}}
runAsNonRoot: true
{{- with .Values.userId }}
runAsUser: {{ int64 . }}
runAsGroup: {{ int64 . }}
fsGroup: {{ int64 . }}
{{- end }}
seccompProfile: { type: RuntimeDefault }
{{- end }}

{{/* The variables with tokens that config names; empty if there are none. */}}
{{- define "tidegate.tokenVariables" -}}
{{- range ((fromYaml .Values.config).access).callers }}{{ with (.).tokenVariable }}{{ toJson . }}{{ end }}{{ end -}}
{{- end }}

{{/*
The parts that the Deployment shares with the check before an upgrade. Besides Values and Chart, they take `name`,
`settings` (the name of the ConfigMap and the Secret) and `claim` (for the data directory, optional).
*/}}
{{- define "tidegate.pod" -}}
{{- $counts := .Values.counts -}}
{{- $access := .Values.access -}}
automountServiceAccountToken: false
# Kubernetes would set variables for each Service, and some have the names of settings, such as TIDEGATE_HTTP_PORT.
enableServiceLinks: false
securityContext: {{- include "tidegate.podSecurity" . | nindent 2 }}
{{- with .Values.pod }}
{{ toYaml . }}
{{- end }}
volumes:
  - name: config
    configMap: { name: {{ .settings }} }
  - name: data
    {{- with .claim }}
    persistentVolumeClaim: { claimName: {{ . }} }
    {{- else }}
    emptyDir: { sizeLimit: 2Gi }
    {{- end }}
  {{- with .Values.files }}
  - name: files
    {{- toYaml . | nindent 4 }}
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

{{- define "tidegate.container" -}}
{{- $counts := .Values.counts -}}
{{- $access := .Values.access -}}
{{- $hasRedis := or $counts.redisSecret $counts.redisUrl $counts.trialValkey -}}
image: {{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
securityContext: {{- include "tidegate.containerSecurity" . | nindent 2 }}
env:
  {{- if not (toJson .Values.env | contains `"TIDEGATE_DRAIN_DELAY"`) }}
  # For this time, a pod that stops closes each HTTP connection after its next answer.
  - { name: TIDEGATE_DRAIN_DELAY, value: 5s }
  {{- end }}
  {{- if $counts.trialValkey }}
  - name: TIDEGATE_STORE
    value: redis://{{ .name }}-valkey:6379
  {{- else if $hasRedis }}
  - name: TIDEGATE_STORE
    valueFrom:
      secretKeyRef: { name: {{ $counts.redisSecret | default .settings }}, key: url }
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
    value: {{ .name }}-peers:8083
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
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- with $access.tokenSecret }}
envFrom:
  - secretRef: { name: {{ . }} }
{{- end }}
resources: {{- toYaml .Values.resources | nindent 2 }}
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
{{- end }}

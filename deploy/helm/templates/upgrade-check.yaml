{{- if and .Values.enabled .Values.upgradeCheck.enabled -}}
{{- $name := include "tidegate.name" . }}
{{- $check := printf "%s-check" $name }}
{{- $counts := .Values.counts }}
{{- $pod := dict "Values" .Values "Chart" .Chart "name" $name "settings" $check }}
{{- $hook := dict "helm.sh/hook" "pre-upgrade" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" -}}
# A copy of the new settings. Those of the running pods change only after the check.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $check }}
  labels: {{- include "tidegate.labels" . | nindent 4 }}
  annotations: {{- toYaml $hook | nindent 4 }}
data:
  tidegate.yaml: |
    {{- .Values.config | trimSuffix "\n" | nindent 4 }}
{{- if $counts.redisUrl }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $check }}
  labels: {{- include "tidegate.labels" . | nindent 4 }}
  annotations: {{- toYaml $hook | nindent 4 }}
stringData:
  url: {{ quote $counts.redisUrl }}
{{- end }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $check }}
  labels: {{- include "tidegate.labels" . | nindent 4 }}
  annotations:
    {{- toYaml $hook | nindent 4 }}
    helm.sh/hook-weight: "1"
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  ttlSecondsAfterFinished: 3600
  template:
    metadata:
      # With the labels of the other pods, the Services would list this one.
      labels:
        app.kubernetes.io/name: tidegate-check
        app.kubernetes.io/instance: {{ .Release.Name }}
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      restartPolicy: Never
      {{- include "tidegate.pod" $pod | nindent 6 }}
      containers:
        - name: check
          {{- /* The trial Valkey may start only with this upgrade, and its URL cannot have a typo. */}}
          {{- $ping := and .Values.upgradeCheck.redis (or $counts.redisSecret $counts.redisUrl) }}
          args: [config, check, /etc/tidegate/tidegate.yaml{{ if $ping }}, --ping{{ end }}]
          {{- include "tidegate.container" $pod | nindent 10 }}
{{- end }}

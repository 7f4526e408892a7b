{{- if .Values.enabled -}}
{{- $name := include "tidegate.name" . -}}
{{- with .Values.monitoring }}
{{- if .serviceMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  labels: {{- merge (dict) .labels (include "tidegate.labels" $ | fromYaml) | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels: {{- include "tidegate.selector" $ | nindent 6 }}
  endpoints:
    - port: metrics
      {{- if $.Values.access.tlsSecret }}
      scheme: https
      # The certificate does not have the addresses of the pods, and a scrape sends no credentials.
      tlsConfig: { insecureSkipVerify: true }
      {{- end }}
{{- end }}
{{- if .alerts }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels: {{- merge (dict) .labels (include "tidegate.labels" $ | fromYaml) | toYaml | nindent 4 }}
spec: {{- $.Files.Get "monitoring/alerts.yaml" | nindent 2 }}
{{- end }}
{{- if .dashboard }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-dashboard
  labels:
    {{- include "tidegate.labels" $ | nindent 4 }}
    grafana_dashboard: "1"
data:
  {{ $name }}.json: {{ $.Files.Get "monitoring/dashboard.json" | toJson }}
{{- end }}
{{- end }}
{{- end }}

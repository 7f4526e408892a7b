{{- if .Values.enabled -}}
{{- $name := include "tidegate.name" . -}}
{{- $resp := ((fromYaml .Values.config).resp).port -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  labels: {{- include "tidegate.labels" . | nindent 4 }}
automountServiceAccountToken: false
---
# Gives each connection to one pod. That is enough for HTTP.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- include "tidegate.labels" . | nindent 4 }}
spec:
  selector: {{- include "tidegate.selector" . | nindent 4 }}
  ports:
    - { name: http, port: 8080, targetPort: http }
    - { name: grpc, port: 8081, targetPort: grpc }
    {{- with $resp }}
    - { name: resp, port: {{ . }}, targetPort: resp }
    {{- end }}
---
# Has the addresses of all ready pods. A gRPC client keeps one connection for all its calls, so it uses a single pod
# unless it balances them itself: dns:///{{ $name }}-headless:8081 with the policy round_robin.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-headless
  labels: {{- include "tidegate.labels" . | nindent 4 }}
spec:
  clusterIP: None
  selector: {{- include "tidegate.selector" . | nindent 4 }}
  ports:
    - { name: grpc, port: 8081, targetPort: grpc }
    - { name: metrics, port: 8082, targetPort: metrics }
{{- if .Values.counts.gossipSecret }}
---
# Pods that exchange counts find each other here, before they are ready too: they reject a pod that is not listed.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-peers
  labels: {{- include "tidegate.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "tidegate.selector" . | nindent 4 }}
  ports:
    - { name: peers, port: 8083, targetPort: peers }
{{- end }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  labels: {{- include "tidegate.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "tidegate.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{ port: http }, { port: grpc }{{ if $resp }}, { port: resp }{{ end }}]
      {{- with .Values.clients }}
      from: {{- toYaml . | nindent 8 }}
      {{- end }}
    - ports: [{ port: metrics }]
      from:
        - namespaceSelector: {}
    {{- if .Values.counts.gossipSecret }}
    - ports: [{ port: peers }]
      from:
        - podSelector:
            matchLabels: {{- include "tidegate.selector" . | nindent 14 }}
    {{- end }}
{{- end }}

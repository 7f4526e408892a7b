{{- if .Values.enabled -}}
{{- if .Values.counts.trialValkey }}
{{- $name := printf "%s-valkey" (include "tidegate.name" .) -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels: {{- include "tidegate.valkeySelector" . | nindent 4 }}
spec:
  selector:
    matchLabels: {{- include "tidegate.valkeySelector" . | nindent 6 }}
  # Never two at once: they would be two stores.
  strategy: { type: Recreate }
  template:
    metadata:
      labels: {{- include "tidegate.valkeySelector" . | nindent 8 }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext: {{- include "tidegate.podSecurity" . | nindent 8 }}
      containers:
        - name: valkey
          image: valkey/valkey:9.1.2
          # Saves nothing to disk.
          args: [valkey-server, --save, "", --maxmemory, 192mb]
          securityContext: {{- include "tidegate.containerSecurity" . | nindent 12 }}
          ports:
            - { name: redis, containerPort: 6379 }
          readinessProbe:
            tcpSocket: { port: redis }
          resources:
            requests: { cpu: 100m, memory: 256Mi }
            limits: { memory: 256Mi }
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- include "tidegate.valkeySelector" . | nindent 4 }}
spec:
  selector: {{- include "tidegate.valkeySelector" . | nindent 4 }}
  ports:
    - { name: redis, port: 6379, targetPort: redis }
---
# It has no password, so only Tidegate may use it.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  labels: {{- include "tidegate.valkeySelector" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "tidegate.valkeySelector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{ port: redis }]
      from:
        - podSelector:
            matchLabels: {{- include "tidegate.selector" . | nindent 14 }}
{{- end }}
{{- end }}

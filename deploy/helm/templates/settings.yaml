{{- if .Values.enabled -}}
{{- $counts := .Values.counts }}
{{- $redis := compact (list $counts.redisSecret $counts.redisUrl (ternary "valkey" "" $counts.trialValkey)) }}
{{- if not (or $redis $counts.gossipSecret) }}
{{- fail (printf `the pods need a common place for their counts, or %v pods allow %v times each limit. Add one of these:
  --set counts.redisSecret=NAME    your Redis or Valkey; the key url of this Secret is its URL
  --set counts.redisUrl=URL        the same, without a Secret of your own
  --set counts.gossipSecret=NAME   no Redis: the pods exchange their counts; the key secret has 16 characters or more
  --set counts.trialValkey=true    a Valkey that keeps nothing on disk, for a first try` .Values.replicas .Values.replicas) }}
{{- end }}
{{- if gt (len $redis) 1 }}
{{- fail "counts.redisSecret, counts.redisUrl and counts.trialValkey name different stores: set only one of them" }}
{{- end }}
{{- if and (or $counts.redisCaSecret $counts.redisTlsSecret) (not $counts.redisSecret) (not (regexMatch "^(rediss|valkeys)" $counts.redisUrl)) }}
{{- fail "counts.redisCaSecret and counts.redisTlsSecret need a Redis with TLS: set counts.redisSecret, or a rediss:// URL in counts.redisUrl" }}
{{- end }}
{{- $config := fromYaml .Values.config }}
{{- if not (or $config.policies (($config.envoy).xds)) }}
{{- fail (printf "config must be the text of a tidegate.yaml, with policies. %s" (default "" $config.Error)) }}
{{- end }}
{{- if and (or .Values.access.clientCaSecret $config.tls) (not .Values.access.tlsSecret) }}
{{- fail "TLS needs the certificate of the service: set access.tlsSecret" }}
{{- end }}
{{- if omit (default (dict) $config.tls) "clientCertificate" }}
{{- fail "config must not name files in tls: set access.tlsSecret and access.clientCaSecret" }}
{{- end }}
{{- if and (include "tidegate.tokenVariables" .) (not .Values.access.tokenSecret) }}
{{- fail "config has a tokenVariable: set access.tokenSecret to a Secret with a key of that name" }}
{{- end }}
{{- if ($config.data).directory }}
{{- fail "config must not have data.directory: the chart takes care of it, see data.volumeClaim" }}
{{- end }}
{{- range list "store" "expectedNodes" "peers" "host" "ports" "drain" "changes" }}
{{- if hasKey $config . }}
{{- fail (printf "config must not have %s: the chart takes care of it%s" . (eq . "store" | ternary ", see counts" "")) }}
{{- end }}
{{- end }}
{{- if not (or $config.access .Values.access.clientCaSecret) }}
{{- fail "config must have access: list your callers as in docs/access.md, or if you trust all clients, add access: { anonymous: { permissions: [check, reserve] } }" }}
{{- end -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "tidegate.name" . }}
  labels: {{- include "tidegate.labels" . | nindent 4 }}
data:
  tidegate.yaml: |
    {{- .Values.config | trimSuffix "\n" | nindent 4 }}
{{- if $counts.redisUrl }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "tidegate.name" . }}
  labels: {{- include "tidegate.labels" . | nindent 4 }}
stringData:
  url: {{ quote $counts.redisUrl }}
{{- end }}
{{- end }}

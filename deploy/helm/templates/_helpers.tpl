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

{{/* The name of the objects. The name of a release may have dots, and that of a Service may not. */}}
{{- define "proglog.fullname" -}}
{{- if contains .Chart.Name .Release.Name -}}
{{- .Release.Name | replace "." "-" | trunc 50 | trimSuffix "-" -}}
{{- else -}}
{{- printf "%s-%s" .Release.Name .Chart.Name | replace "." "-" | trunc 50 | trimSuffix "-" -}}
{{- end -}}
{{- end -}}

{{- define "proglog.selector" -}}
app.kubernetes.io/name: {{ .Chart.Name }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{- define "proglog.labels" -}}
{{ include "proglog.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version }}
{{- end -}}

{{- define "proglog.headless" -}}
{{ include "proglog.fullname" . }}-headless
{{- end -}}

{{/* The DNS name that resolves to all nodes, whether or not they are ready. */}}
{{- define "proglog.domain" -}}
{{ include "proglog.headless" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{- define "proglog.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end -}}

{{- define "proglog.gossipSecret" -}}
{{- .Values.gossip.secretName | default (printf "%s-gossip" (include "proglog.fullname" .)) -}}
{{- end -}}

{{/* The Kafka port, or nothing if it is off. `helm upgrade --reuse-values` omits the defaults. */}}
{{- define "proglog.kafkaPort" -}}
{{- if (.Values.kafka).enabled }}{{ .Values.kafka.port | default 9092 }}{{ end }}
{{- end }}

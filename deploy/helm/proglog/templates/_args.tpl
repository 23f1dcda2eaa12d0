{{/* The flags that the chart derives from its values, as a YAML list. */}}
{{- define "proglog.ownArgs" -}}
{{- $domain := include "proglog.domain" . -}}
- --config-file=/etc/proglog/agent.yaml
- --data-dir=/var/lib/proglog/data
- --node-name=$(POD_NAME)
# "[::]" also accepts IPv4, and brackets may enclose either kind of address.
- --bind-addr=[::]:{{ .Values.serfPort }}
- --rpc-port={{ .Values.rpcPort }}
- --http-addr=[::]:{{ .Values.httpPort }}
- --advertise-addr=[$(POD_IP)]:{{ .Values.serfPort }}
# Advertise a DNS name that the certificates cover, because pod IPs change.
- --advertise-rpc-addr=$(POD_NAME).{{ $domain }}:{{ .Values.rpcPort }}
- --join=dns:{{ $domain }}:{{ .Values.serfPort }}
{{- if include "proglog.kafkaPort" . }}
{{ include "proglog.kafkaAddresses" . }}
{{- if .Values.kafka.defaults }}
- --kafka-defaults
{{- end }}
{{- end }}
{{- end -}}

{{/*
The arguments of an agent, as a YAML list. An agent refuses two values for one option, so
a flag in extraArgs replaces the chart's. Only --join is a list, to which it adds.
*/}}
{{- define "proglog.args" -}}
{{- $replaced := list -}}
{{- range .Values.extraArgs }}{{ $replaced = append $replaced (splitList "=" . | first) }}{{ end -}}
{{- $args := list "agent" -}}
{{- range include "proglog.ownArgs" . | fromYamlArray -}}
{{- if not (has (splitList "=" . | first) (without $replaced "--join")) }}{{ $args = append $args . }}{{ end -}}
{{- end -}}
{{- concat $args .Values.extraArgs | toYaml -}}
{{- end -}}

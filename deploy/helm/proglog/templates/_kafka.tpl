{{/* The values of kafka.external with their defaults, as YAML, or nothing if it is off. */}}
{{- define "proglog.kafkaExternal" -}}
{{- if ((.Values.kafka).external).enabled }}
{{- $defaults := dict "protocol" "ssl" "port" 9094 "type" "LoadBalancer" "host" "" "firstNodePort" 30090 }}
{{- $external := merge (deepCopy .Values.kafka.external) $defaults }}
{{- if not .Values.kafka.enabled }}
{{- fail "kafka.external needs kafka.enabled=true" }}
{{- else if not $external.host }}
{{- fail "kafka.external.host must be the host at which clients reach a pod" }}
{{- else if eq $external.type "LoadBalancer" }}
{{- if and (gt (int .Values.replicas) 1) (not (contains "$(POD_NAME)" $external.host)) }}
{{- fail "kafka.external.host must contain $(POD_NAME), because each pod has a load balancer of its own" }}
{{- end }}
{{- else if ne $external.type "NodePort" }}
{{- fail "kafka.external.type must be LoadBalancer or NodePort" }}
{{- else if or (mod (int $external.firstNodePort) 10) (gt (int .Values.replicas) 10) }}
{{- fail "kafka.external.firstNodePort must end in 0, and serves at most 10 replicas" }}
{{- end }}
{{- toYaml $external }}
{{- end }}
{{- end }}

{{/* The external hosts of all pods, separated by spaces. */}}
{{- define "proglog.kafkaExternalHosts" -}}
{{- $hosts := list }}
{{- with include "proglog.kafkaExternal" . | fromYaml }}
{{- $host := .host }}
{{- range until (int $.Values.replicas) }}
{{- $hosts = append $hosts (replace "$(POD_NAME)" (printf "%s-%d" (include "proglog.fullname" $) .) $host) }}
{{- end }}
{{- end }}
{{- uniq $hosts | join " " }}
{{- end }}

{{/* The arguments that set the listeners. */}}
{{- define "proglog.kafkaAddresses" -}}
{{- $port := include "proglog.kafkaPort" . }}
{{- $protocol := .Values.kafka.protocol | default "ssl" | lower }}
{{- $bound := printf "[::]:%s" $port }}
{{- $advertised := .Values.kafka.advertiseAddress | default (printf "$(POD_NAME).%s:%s" (include "proglog.domain" .) $port) }}
{{- if and .Values.service.lb (hasSuffix "plaintext" $protocol) }}
{{- fail "service.lb would expose the Kafka port without TLS: use kafka.external for clients outside Kubernetes" }}
{{- end }}
{{- if ne $protocol "ssl" }}
{{- $bound = printf "%s://%s" $protocol $bound }}
{{- $advertised = printf "%s=%s" $protocol $advertised }}
{{- end }}
{{- with include "proglog.kafkaExternal" . | fromYaml }}
{{- /* Kubernetes cannot add numbers, so the pod's index is the last digit of its node port. */}}
{{- $public := eq .type "NodePort" | ternary (printf "%d$(POD_INDEX)" (div (int .firstNodePort) 10)) (toString (int .port)) }}
{{- $host := contains ":" .host | ternary (printf "[%s]" .host) .host }}
{{- $bound = printf "%s,external=%s://[::]:%d" $bound .protocol (int .port) }}
{{- $advertised = printf "%s,external=%s:%s" $advertised $host $public }}
{{- end -}}
- --kafka-addr={{ $bound }}
- --advertise-kafka-addr={{ $advertised }}
{{- end }}

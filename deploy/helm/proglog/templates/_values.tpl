{{/*
Converts values to the types that the templates expect, in place. Every template includes
it first. YAML reads 8402 and true as a number and a boolean where Kubernetes needs text,
and tools that pass all values as text would turn a switch on with "false".
*/}}
{{- define "proglog.normalize" -}}
{{- $values := .Values -}}
{{- range list "tls.certManager.enabled" "service.lb" "kafka.enabled" "kafka.defaults" "kafka.external.enabled" "console.enabled" "console.readOnly" "metrics.serviceMonitor.enabled" "networkPolicy.enabled" "podDisruptionBudget.enabled" -}}
{{- include "proglog.convert" (dict "values" $values "path" . "to" "boolean") -}}
{{- end -}}
{{- range list "podLabels" "podAnnotations" "nodeSelector" "service.annotations" "serviceAccount.annotations" "kafka.external.annotations" "metrics.serviceMonitor.labels" "console.podLabels" "console.podAnnotations" "console.nodeSelector" "console.service.annotations" -}}
{{- include "proglog.convert" (dict "values" $values "path" . "to" "map of text") -}}
{{- end -}}
{{- $args := list -}}
{{- range $values.extraArgs }}{{ $args = append $args (include "proglog.text" .) }}{{ end -}}
{{- $_ := set $values "extraArgs" $args -}}
{{- range $values.extraEnv -}}
{{- if hasKey . "value" }}{{ $_ := set . "value" (include "proglog.text" .value) }}{{ end -}}
{{- end -}}
{{- /* Helm removes a value whose lines are all commented out, together with its default. */ -}}
{{- $_ = set $values "config" ($values.config | default dict) -}}
{{- if kindIs "invalid" $values.policy -}}
{{- fail "policy is empty: remove the key to keep the default policy, or set it to \"\" for none" -}}
{{- end -}}
{{- end -}}

{{/* Converts the value at .path in .values to the type .to, if there is a value. */}}
{{- define "proglog.convert" -}}
{{- $keys := splitList "." .path -}}
{{- $parent := .values -}}
{{- range initial $keys }}{{ $parent = get $parent . | default dict }}{{ end -}}
{{- $value := get $parent (last $keys) -}}
{{- if and (eq .to "map of text") (kindIs "map" $value) -}}
{{- range $key, $item := $value }}{{ $_ := set $value $key (include "proglog.text" $item) }}{{ end -}}
{{- else if and (eq .to "boolean") (kindIs "string" $value) -}}
{{- $isOn := has (lower $value) (list "true" "yes" "on" "1") -}}
{{- if not (or $isOn (has (lower $value) (list "false" "no" "off" "0" ""))) -}}
{{- fail (printf "%s must be true or false, not %q" .path $value) -}}
{{- end -}}
{{- $_ := set $parent (last $keys) $isOn -}}
{{- end -}}
{{- end -}}

{{/* A value as text. Helm reads digits as a float, which would print with an exponent. */}}
{{- define "proglog.text" -}}
{{- if kindIs "float64" . }}{{ toJson . }}{{ else if not (kindIs "invalid" .) }}{{ . }}{{ end -}}
{{- end -}}

{{/*
One line for each value that may not mean what its author intended. These are not errors,
because a values file may hold anchors, or the keys of a newer chart.
*/}}
{{- define "proglog.warnings" -}}
{{- if kindIs "float64" .Values.image.tag }}
Warning: image.tag is the number {{ include "proglog.text" .Values.image.tag }}. Put it in quotes, because YAML reads 1.10 as 1.1, and 0123 as 83.
{{- end -}}
{{- $known := dict
  "" "global image imagePullSecrets replicas storage storageClassName rpcPort serfPort httpPort clusterDomain featureLevelPin config extraArgs extraEnv extraVolumes extraVolumeMounts tls gossip policy service kafka console archive serviceAccount metrics networkPolicy podDisruptionBudget resources podAnnotations podLabels nodeSelector tolerations affinity priorityClassName topologySpreadConstraints"
  "image." "repository tag pullPolicy"
  "tls." "secretName certManager dnsNames"
  "tls.certManager." "enabled issuerRef duration renewBefore"
  "gossip." "secretName"
  "service." "lb annotations"
  "kafka." "enabled port protocol defaults advertiseAddress rackLabel external"
  "kafka.external." "enabled protocol port type host firstNodePort annotations loadBalancerSourceRanges"
  "console." "enabled replicas port readOnly behindProxy proxyHops tls service schemaRegistry resources podAnnotations podLabels nodeSelector tolerations"
  "console.tls." "secretName dnsNames"
  "console.service." "type annotations"
  "console.schemaRegistry." "url loginSecretName caSecretName"
  "archive." "credentialsSecretName"
  "serviceAccount." "annotations"
  "metrics." "serviceMonitor"
  "metrics.serviceMonitor." "enabled interval labels"
  "networkPolicy." "enabled clients scrapers externalClients consoleClients egress"
  "podDisruptionBudget." "enabled"
-}}
{{- range $prefix, $keys := $known -}}
{{- $section := $.Values -}}
{{- range splitList "." $prefix | compact }}{{ $section = get $section . | default dict }}{{ end -}}
{{- range $key, $_ := $section -}}
{{- if not (has $key (splitList " " $keys)) }}
Warning: {{ $prefix }}{{ $key }} is not a value of this chart, and has no effect.
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}

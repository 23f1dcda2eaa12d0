{{/*
Refuses values that the chart would not apply, and converts the others to the types that
the templates expect, in place. Every template includes it first. Tools that pass all
values as text would otherwise turn a switch on with "false".
*/}}
{{- define "proglog.normalize" -}}
{{- $values := .Values -}}
{{- include "proglog.checkKeys" . -}}
{{- $_ := include "proglog.text" (list "image.tag" $values.image.tag) -}}
{{- range list "tls.certManager.enabled" "service.lb" "kafka.enabled" "kafka.defaults" "kafka.external.enabled" "console.enabled" "console.readOnly" "metrics.serviceMonitor.enabled" "networkPolicy.enabled" "podDisruptionBudget.enabled" -}}
{{- include "proglog.convert" (dict "values" $values "path" . "to" "boolean") -}}
{{- end -}}
{{- range list "podLabels" "podAnnotations" "nodeSelector" "service.annotations" "serviceAccount.annotations" "kafka.external.annotations" "metrics.serviceMonitor.labels" "console.podLabels" "console.podAnnotations" "console.nodeSelector" "console.service.annotations" -}}
{{- include "proglog.convert" (dict "values" $values "path" . "to" "map of text") -}}
{{- end -}}
{{- $args := list -}}
{{- range $values.extraArgs }}{{ $args = append $args (include "proglog.text" (list "extraArgs" .)) }}{{ end -}}
{{- $_ := set $values "extraArgs" $args -}}
{{- range $values.extraEnv -}}
{{- if hasKey . "value" }}{{ $_ := set . "value" (include "proglog.text" (list (printf "%s in extraEnv" .name) .value)) }}{{ end -}}
{{- end -}}
{{- /* Helm removes a value whose lines are all commented out, together with its default. */ -}}
{{- $_ = set $values "config" ($values.config | default dict) -}}
{{- if kindIs "invalid" $values.policy -}}
{{- fail "policy is empty: remove the key to keep the default policy, or set it to \"\" for none" -}}
{{- end -}}
{{- include "proglog.checkEffects" . -}}
{{- end -}}

{{/* Converts the value at .path in .values to the type .to, if there is a value. */}}
{{- define "proglog.convert" -}}
{{- $keys := splitList "." .path -}}
{{- $parent := .values -}}
{{- range initial $keys }}{{ $parent = get $parent . | default dict }}{{ end -}}
{{- $value := get $parent (last $keys) -}}
{{- if and (eq .to "map of text") (kindIs "map" $value) -}}
{{- range $key, $item := $value }}{{ $_ := set $value $key (include "proglog.text" (list (printf "%s.%s" $.path $key) $item)) }}{{ end -}}
{{- else if and (eq .to "boolean") (kindIs "string" $value) -}}
{{- $isOn := has (lower $value) (list "true" "yes" "on" "1") -}}
{{- if not (or $isOn (has (lower $value) (list "false" "no" "off" "0" ""))) -}}
{{- fail (printf "%s must be true or false, not %q" .path $value) -}}
{{- end -}}
{{- $_ := set $parent (last $keys) $isOn -}}
{{- end -}}
{{- end -}}

{{/*
A value as text, given a list of its name and the value. A number from a file is refused,
because its spelling is lost.
*/}}
{{- define "proglog.text" -}}
{{- $value := last . -}}
{{- if kindIs "float64" $value -}}
{{- fail (printf "%s has the number %s: put it in quotes, because YAML reads 1.10 as 1.1, and 0123 as 83" (first .) (toJson $value)) -}}
{{- else if not (kindIs "invalid" $value) }}{{ $value }}{{ end -}}
{{- end -}}

{{/* Refuses the values that another value or one of the chart's own flags would override. */}}
{{- define "proglog.checkEffects" -}}
{{- $values := .Values -}}
{{- if not $values.tls.certManager.enabled -}}
{{- $unused := dict "tls.dnsNames" $values.tls.dnsNames "gossip.secretName" ($values.gossip).secretName -}}
{{- range $path, $value := $unused -}}
{{- if $value -}}
{{- fail (printf "%s has no effect without tls.certManager.enabled: the certificates and the gossip key come from the Secret tls.secretName" $path) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- $consoleTls := include "proglog.consoleTls" . -}}
{{- if and $consoleTls (ne $consoleTls "certManager") ($values.console.tls).dnsNames -}}
{{- fail "console.tls.dnsNames has no effect unless cert-manager issues the console's certificate" -}}
{{- end -}}
{{- $variables := list -}}
{{- range $values.extraEnv }}{{ $variables = append $variables .name }}{{ end -}}
{{- range include "proglog.ownArgs" . | fromYamlArray -}}
{{- $name := splitList "=" . | first | trimPrefix "--" -}}
{{- $variable := printf "PROGLOG_%s" (upper $name | replace "-" "_") -}}
{{- if or (hasKey $values.config $name) (has $variable $variables) -}}
{{- $origin := hasKey $values.config $name | ternary (printf "config.%s" $name) (printf "%s in extraEnv" $variable) -}}
{{- fail (printf "%s has no effect, because the chart passes --%s: use the chart's value for it, or extraArgs" $origin $name) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/*
Refuses unknown keys, and values of another shape than their default. A key that starts
with x- may hold YAML anchors, and a parent chart may pass `global` and the condition `enabled`.
*/}}
{{- define "proglog.checkKeys" -}}
{{- if eq (toString .Values.enabled) "false" -}}
{{- fail "enabled=false has no effect unless a parent chart names it as its condition" -}}
{{- end -}}
{{- $known := dict
  "" "global enabled image imagePullSecrets replicas storage storageClassName rpcPort serfPort httpPort clusterDomain featureLevelPin config extraArgs extraEnv extraVolumes extraVolumeMounts tls gossip policy service kafka console archive serviceAccount metrics networkPolicy podDisruptionBudget resources podAnnotations podLabels nodeSelector tolerations affinity priorityClassName topologySpreadConstraints"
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
{{- /* A template cannot read values.yaml, so these name the keys that are neither scalars nor sections. */ -}}
{{- $lists := splitList " " "imagePullSecrets extraArgs extraEnv extraVolumes extraVolumeMounts dnsNames loadBalancerSourceRanges tolerations topologySpreadConstraints clients scrapers externalClients consoleClients egress" -}}
{{- $maps := splitList " " "global config issuerRef annotations labels resources podAnnotations podLabels nodeSelector affinity" -}}
{{- range $prefix, $keys := $known -}}
{{- $section := $.Values -}}
{{- range splitList "." $prefix | compact }}{{ $section = get $section . | default dict }}{{ end -}}
{{- if not (kindIs "map" $section) -}}
{{- fail (printf "%s must be a map with the keys: %s" (trimSuffix "." $prefix) $keys) -}}
{{- end -}}
{{- range $key, $value := $section -}}
{{- if not (or (has $key (splitList " " $keys)) (hasPrefix "x-" $key)) -}}
{{- fail (printf "%s%s is not a value of this chart. The keys here are: %s" $prefix $key $keys) -}}
{{- end -}}
{{- $isUnset := has (toJson $value) (list "null" "\"\"") -}}
{{- if not (or $isUnset (hasPrefix "x-" $key) (hasKey $known (printf "%s%s." $prefix $key))) -}}
{{- $expected := has $key $lists | ternary "list" (has $key $maps | ternary "map" "single value") -}}
{{- $actual := kindIs "slice" $value | ternary "list" (kindIs "map" $value | ternary "map" "single value") -}}
{{- if ne $actual $expected -}}
{{- fail (printf "%s%s must be a %s, not a %s: `helm show values` prints its default" $prefix $key $expected $actual) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}

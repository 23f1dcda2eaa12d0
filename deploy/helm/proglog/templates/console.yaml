{{- include "proglog.normalize" . -}}
{{- /* `helm upgrade --reuse-values` omits keys that the old chart lacked, so each has a default here. */}}
{{- if (.Values.console).enabled }}
{{- $console := .Values.console }}
{{- $cluster := include "proglog.fullname" . }}
{{- $name := printf "%s-console" $cluster }}
{{- $port := include "proglog.consolePort" . }}
{{- $scheme := eq (include "proglog.consoleTls" .) "proxy" | ternary "http" "https" }}
{{- $registry := $console.schemaRegistry | default dict }}
{{- if and (not $registry.url) (or $registry.loginSecretName $registry.caSecretName) }}
{{- fail "console.schemaRegistry.url must name the registry to which its Secrets belong" }}
{{- end }}
{{- $resources := dict "requests" (dict "cpu" "100m" "memory" "128Mi") "limits" (dict "memory" "512Mi") }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels:
    {{- include "proglog.consoleLabels" . | nindent 4 }}
spec:
  replicas: {{ dig "replicas" 1 $console }}
  selector:
    matchLabels:
      {{- include "proglog.consoleSelector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (include "proglog.consoleSelector" . | fromYaml) ($console.podLabels | default dict) (include "proglog.labels" . | fromYaml) | toYaml | nindent 8 }}
      {{- with $console.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      # The nodes' service account may have access to the archive, so it is not used here.
      automountServiceAccountToken: false
      # Service links would define PROGLOG_* variables, which the console reads as options.
      enableServiceLinks: false
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: console
          image: {{ include "proglog.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - console
            - --login
            # "::" also accepts IPv4.
            - "--listen=::"
            - --port={{ $port }}
            - --addr={{ $cluster }}.{{ .Release.Namespace }}:{{ .Values.rpcPort }}
            {{- with $console.behindProxy }}
            - {{ printf "--behind-proxy=%s" . | quote }}
            - {{ printf "--proxy-hops=%v" $console.proxyHops | quote }}
            {{- end }}
            {{- if $console.readOnly }}
            - --read-only
            {{- end }}
            {{- with $registry.url }}
            - {{ printf "--schema-registry=%s" . | quote }}
            {{- end }}
            {{- if $registry.loginSecretName }}
            - --schema-registry-login-file=/etc/proglog/registry-login
            {{- end }}
            {{- if $registry.caSecretName }}
            - --schema-registry-ca-file=/etc/proglog/registry-ca.pem
            {{- end }}
          env:
            - name: CONFIG_DIR
              value: /etc/proglog
          ports:
            - name: console
              containerPort: {{ $port }}
          # /healthz also responds while the cluster is down, so that the page can say so.
          startupProbe:
            httpGet:
              path: /healthz
              port: console
              scheme: {{ upper $scheme }}
            periodSeconds: 2
            failureThreshold: 60
          livenessProbe:
            httpGet:
              path: /healthz
              port: console
              scheme: {{ upper $scheme }}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet:
              path: /healthz
              port: console
              scheme: {{ upper $scheme }}
            periodSeconds: 5
            timeoutSeconds: 5
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          resources:
            {{- dig "resources" $resources $console | toYaml | nindent 12 }}
          volumeMounts:
            - name: config
              mountPath: /etc/proglog
              readOnly: true
            - name: tmp
              mountPath: /tmp
      volumes:
        - name: tmp
          emptyDir: {}
        - name: config
          projected:
            defaultMode: 0440
            sources:
              {{- include "proglog.consoleCredentials" . | nindent 14 }}
      {{- with $console.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with $console.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels:
    {{- include "proglog.consoleLabels" . | nindent 4 }}
  {{- with ($console.service).annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ ($console.service).type | default "ClusterIP" }}
  selector:
    {{- include "proglog.consoleSelector" . | nindent 4 }}
  ports:
    - name: {{ $scheme }}
      port: {{ $port }}
      targetPort: console
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  labels:
    {{- include "proglog.consoleLabels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "proglog.consoleSelector" . | nindent 6 }}
  policyTypes: [Ingress{{ if .Values.networkPolicy.egress }}, Egress{{ end }}]
  {{- with .Values.networkPolicy.egress }}
  egress:
    - to:
        - podSelector:
            matchLabels:
              {{- include "proglog.selector" $ | nindent 14 }}
      ports:
        - port: {{ $.Values.rpcPort }}
    - ports:
        - port: 53
        - port: 53
          protocol: UDP
    {{- toYaml . | nindent 4 }}
  {{- end }}
  ingress:
    - ports:
        - port: console
      {{- with .Values.networkPolicy.consoleClients }}
      from:
        {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}
{{- end }}

{{- include "proglog.normalize" . -}}
{{- $external := include "proglog.kafkaExternal" . | fromYaml }}
{{- $name := include "proglog.fullname" . }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels:
    {{- include "proglog.labels" . | nindent 4 }}
spec:
  serviceName: {{ include "proglog.headless" . }}
  replicas: {{ .Values.replicas }}
  # Pods must start together, because none is ready until the cluster has formed.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
  selector:
    matchLabels:
      {{- include "proglog.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- /* The first of equal keys wins, and the selector must match. */}}
        {{- merge (include "proglog.selector" . | fromYaml) (.Values.podLabels | default dict) (include "proglog.labels" . | fromYaml) | toYaml | nindent 8 }}
      annotations:
        # Restart pods when the options change. The policy is reloaded automatically,
        # and the bootstrap count matters only to a new cluster.
        checksum/config: {{ toYaml .Values.config | sha256sum }}
        {{- with .Values.serviceAccount.annotations }}
        # EKS injects the credentials of a role only into new pods.
        checksum/service-account: {{ toYaml . | sha256sum | quote }}
        {{- end }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      serviceAccountName: {{ $name }}
      automountServiceAccountToken: false
      # Service links would define PROGLOG_* variables, which the agent reads as options.
      enableServiceLinks: false
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      # On SIGTERM, an agent hands its leadership over, so it needs no preStop hook. It
      # normally stops within 5 s. The margin allows for a slow disk.
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: proglog
          image: {{ include "proglog.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            {{- include "proglog.args" . | nindent 12 }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_IP
              valueFrom:
                fieldRef:
                  fieldPath: status.podIP
            {{- if eq ($external.type | default "") "NodePort" }}
            - name: POD_INDEX
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
            {{- end }}
            - name: CONFIG_DIR
              value: /etc/proglog
            {{- with .Values.featureLevelPin }}
            - name: PROGLOG_FEATURE_LEVEL_PIN
              value: {{ . | quote }}
            {{- end }}
            {{- with (.Values.kafka).rackLabel }}
            - name: PROGLOG_KAFKA_RACK
              valueFrom:
                fieldRef:
                  fieldPath: {{ printf "metadata.labels['%s']" . | quote }}
            {{- end }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- /* `helm upgrade --reuse-values` omits keys that the old chart lacked. */}}
          {{- with (.Values.archive).credentialsSecretName }}
          envFrom:
            - secretRef:
                name: {{ . | quote }}
          {{- end }}
          ports:
            - name: rpc
              containerPort: {{ .Values.rpcPort }}
            - name: serf-tcp
              containerPort: {{ .Values.serfPort }}
            - name: serf-udp
              containerPort: {{ .Values.serfPort }}
              protocol: UDP
            - name: http
              containerPort: {{ .Values.httpPort }}
            {{- with include "proglog.kafkaPort" . }}
            - name: kafka
              containerPort: {{ . }}
            {{- end }}
            {{- with $external }}
            - name: kafka-external
              containerPort: {{ .port }}
            {{- end }}
          # Opening a large log can delay responses to /livez.
          startupProbe:
            httpGet:
              path: /livez
              port: http
            periodSeconds: 2
            failureThreshold: 150
          livenessProbe:
            httpGet:
              path: /livez
              port: http
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet:
              path: /readyz
              port: http
            periodSeconds: 2
            timeoutSeconds: 5
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - name: data
              mountPath: /var/lib/proglog
            - name: config
              mountPath: /etc/proglog
              readOnly: true
            - name: tmp
              mountPath: /tmp
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - name: tmp
          emptyDir: {}
        - name: config
          projected:
            defaultMode: 0440
            sources:
              - configMap:
                  name: {{ $name }}
              {{- include "proglog.credentials" . | nindent 14 }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.affinity }}
      affinity:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- $own := dict "labelSelector" (dict "matchLabels" (include "proglog.selector" . | fromYaml)) }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints:
        {{- range . }}
        - {{- toYaml (merge (dict) . $own) | nindent 10 }}
        {{- end }}
      {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storageClassName }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage }}

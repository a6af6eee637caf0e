{{- if lt (int .Values.replicas) (int .Values.initialMembers) }}
{{- fail "replicas must be at least initialMembers" }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "troupe.name" . }}
  labels: {{- include "troupe.labels" . | nindent 4 }}
spec:
  serviceName: {{ include "troupe.name" . }}-peers
  replicas: {{ .Values.replicas }}
  podManagementPolicy: Parallel # the initial members must start together to bootstrap
  selector:
    matchLabels: {{- include "troupe.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "troupe.labels" . | nindent 8 }}
      annotations:
        checksum/settings: {{ include "troupe.settings" . | sha256sum }}
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
        {{- if and .Values.httpTLS.secretName (not (hasKey .Values.podAnnotations "prometheus.io/scheme")) }}
        prometheus.io/scheme: https
        {{- end }}
    spec:
      terminationGracePeriodSeconds: 30 # exceeds shutdown.timeout (10s) to allow leadership transfer
      {{- with .Values.serviceAccountName }}
      serviceAccountName: {{ . }}
      {{- end }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "troupe.selector" . | nindent 20 }}
      {{- with .Values.topologyKeys }}
      topologySpreadConstraints:
        {{- range . }}
        - maxSkew: 1
          topologyKey: {{ . }}
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "troupe.selector" $ | nindent 14 }}
        {{- end }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: troupe
          image: {{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args: [server, --config, /etc/troupe/troupe.yaml]
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: TROUPE_NODE_ID # Kubernetes 1.28 and later
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            - {name: TROUPE_DATA_DIR, value: /var/lib/troupe/data}
            - {name: TROUPE_LISTENERS, value: "{{ .Values.security }}://:9092"}
            - {name: TROUPE_ADVERTISED_LISTENERS, value: "{{ .Values.security }}://$(POD).{{ include "troupe.domain" . }}:9092"}
            {{- if .Values.insecure }}
            - {name: TROUPE_SECURITY_INSECURE, value: "true"}
            {{- end }}
            - {name: TROUPE_CONTROL_LISTEN, value: ":9093"}
            - {name: TROUPE_CONTROL_ADVERTISED, value: "$(POD).{{ include "troupe.domain" . }}:9093"}
            - {name: TROUPE_BULK_LISTEN, value: ":9095"}
            - {name: TROUPE_BULK_ADVERTISED, value: "$(POD).{{ include "troupe.domain" . }}:9095"}
            {{- if .Values.httpTLS.secretName }}
            - {name: TROUPE_METRICS_LISTEN, value: "https://:9094"}
            - {name: TROUPE_ADMIN_ADDRESS, value: "https://localhost:9094"} # for commands in the pod
            - {name: TROUPE_ADMIN_CA, value: /etc/troupe/https/ca.crt}
            {{- else }}
            - {name: TROUPE_METRICS_LISTEN, value: ":9094"}
            {{- end }}
            - {name: TROUPE_PEERS, value: "{{ include "troupe.peers" . }}"}
            {{- if gt (int .Values.replicas) (int .Values.initialMembers) }}
            - {name: TROUPE_JOIN, value: "{{ include "troupe.name" . }}-0.{{ include "troupe.domain" . }}:9093"}
            {{- end }}
            {{- if .Values.peerTLS.secretName }}
            - {name: TROUPE_PEER_TLS_CERTIFICATE, value: "/etc/troupe/tls/tls.crt,/etc/troupe/tls/tls.key"}
            - {name: TROUPE_PEER_TLS_CA, value: /etc/troupe/tls/ca.crt}
            {{- end }}
            {{- with .Values.env }}{{ toYaml . | nindent 12 }}{{ end }}
          ports:
            - {name: kafka, containerPort: 9092}
            - {name: control, containerPort: 9093}
            - {name: http, containerPort: 9094}
            - {name: bulk, containerPort: 9095}
          startupProbe:
            httpGet: {path: /healthz, port: http, scheme: {{ include "troupe.scheme" . }}}
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: {path: /healthz, port: http, scheme: {{ include "troupe.scheme" . }}}
            periodSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: http, scheme: {{ include "troupe.scheme" . }}}
            periodSeconds: 2
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/troupe}
            - {name: settings, mountPath: /etc/troupe/troupe.yaml, subPath: troupe.yaml}
            {{- if .Values.peerTLS.secretName }}
            - {name: peer-tls, mountPath: /etc/troupe/tls}
            {{- end }}
            {{- if .Values.httpTLS.secretName }}
            - {name: http-tls, mountPath: /etc/troupe/https}
            {{- end }}
            {{- range .Values.secrets }}
            - {name: secret-{{ . }}, mountPath: /etc/troupe/secrets/{{ . }}}
            {{- end }}
      volumes:
        - name: settings
          configMap: {name: {{ include "troupe.name" . }}}
        {{- if .Values.peerTLS.secretName }}
        - name: peer-tls
          secret: {secretName: {{ .Values.peerTLS.secretName }}}
        {{- end }}
        {{- with .Values.httpTLS.secretName }}
        - name: http-tls
          secret: {secretName: {{ . }}}
        {{- end }}
        {{- range .Values.secrets }}
        - name: secret-{{ . }}
          secret: {secretName: {{ . }}}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.storage.size }}}

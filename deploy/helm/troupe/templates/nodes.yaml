{{- /*
The pod template. The upgrade hook compares its checksum with those of the running pods. All brokers
share it, so the downward API supplies the rack and the pod name, which selects the configuration
file. The settings of broker 0 represent those of all brokers in checksum/settings.
*/ -}}
{{- define "troupe.brokerPod" -}}
{{- /* Secret names by directory in /etc/troupe. */ -}}
{{- $secrets := dict "tls" (include "troupe.peerSecret" .) "https" (include "troupe.httpSecret" .)
  "client" (include "troupe.clientSecret" .) "sasl" .Values.sasl.secretName "cli" .Values.cli.secretName }}
    metadata:
      labels: {{- include "troupe.labels" . | nindent 8 }}
        {{- with .Values.podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
      annotations:
        troupe-mq/peer-tls-stage: {{ include "troupe.peerStage" . }}
        checksum/pod: POD_CHECKSUM
        checksum/settings: {{ include "troupe.brokerConfig" (list . 0) | sha256sum }}
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
        {{- if and $secrets.https (not (hasKey .Values.podAnnotations "prometheus.io/scheme")) }}
        prometheus.io/scheme: https
        {{- end }}
    spec:
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      serviceAccountName: {{ .Values.serviceAccountName | default (include "troupe.name" .) }}
      automountServiceAccountToken: true
      enableServiceLinks: false
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      securityContext: {{- toYaml .Values.podSecurityContext | nindent 8 }}
      affinity:
        {{- with .Values.affinity }}{{ toYaml . | nindent 8 }}{{ end }}
        {{- if not (hasKey .Values.affinity "podAntiAffinity") }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "troupe.selector" . | nindent 20 }}
        {{- end }}
      {{- with .Values.topologyKeys }}
      topologySpreadConstraints:
        {{- range . }}
        - maxSkew: 1
          topologyKey: {{ . }}
          whenUnsatisfiable: {{ $.Values.topologyWhenUnsatisfiable }}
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
          image: {{ include "troupe.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args: [server, --config, /etc/troupe/config/$(POD).yaml]
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - {name: KUBERNETES_BOOTSTRAP_CONFIGMAP, value: {{ include "troupe.name" . }}-bootstrap}
            - {name: TROUPE_DATA_DIR, value: /var/lib/troupe/data} # overrides the image's variable
            {{- if .Values.rackAwareness.enabled }}
            - name: TROUPE_BROKER_RACK
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['{{ .Values.rackAwareness.podLabel }}']"}}
            {{- end }}
            # Commands in the pod need no credentials for the admin API, but only on the loopback address.
            - {name: TROUPE_ADMIN_ADDRESS, value: "{{ include "troupe.scheme" . | lower }}://localhost:9094"}
            {{- if $secrets.https }}
            - {name: TROUPE_ADMIN_CA, value: /etc/troupe/https/ca.crt}
            {{- end }}
            {{- $host := print "$(POD)." (include "troupe.domain" .) }}
            {{- include "troupe.cliEnv" (list . $host .Values.env) | nindent 12 }}
          ports:
            - {name: kafka, containerPort: 9092}
            - {name: control, containerPort: 9093}
            - {name: http, containerPort: 9094}
            - {name: bulk, containerPort: 9095}
            {{- if .Values.schemaRegistry.enabled }}
            - {name: registry, containerPort: 8081}
            {{- end }}
            {{- if .Values.external.enabled }}
            - {name: external, containerPort: 9096}
            {{- end }}
          # The health checks never require authentication.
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
          securityContext: {{- toYaml .Values.securityContext | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/troupe}
            - {name: tmp, mountPath: /tmp}
            - {name: settings, mountPath: /etc/troupe/config}
            {{- range $dir, $secret := $secrets }}
            {{- if $secret }}
            - {name: {{ $dir }}, mountPath: /etc/troupe/{{ $dir }}}
            {{- end }}
            {{- end }}
            {{- range $i, $secret := .Values.secrets }}
            - {name: secret-{{ $i }}, mountPath: /etc/troupe/secrets/{{ $secret }}}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
        {{- with .Values.extraContainers }}{{ toYaml . | nindent 8 }}{{ end }}
      {{- with .Values.initContainers }}
      initContainers: {{- toYaml . | nindent 8 }}
      {{- end }}
      volumes:
        - {name: tmp, emptyDir: {}}
        - name: settings
          secret: {secretName: {{ include "troupe.name" . }}-config}
        {{- range $dir, $secret := $secrets }}
        {{- if $secret }}
        - name: {{ $dir }}
          secret: {secretName: {{ quote $secret }}}
        {{- end }}
        {{- end }}
        {{- range $i, $secret := .Values.secrets }}
        - name: secret-{{ $i }}
          secret: {secretName: {{ quote $secret }}}
        {{- end }}
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
{{- end }}
{{- $pod := include "troupe.brokerPod" . -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "troupe.name" . }}
  labels: {{- include "troupe.labels" . | nindent 4 }}
  annotations: # compared with the values during upgrades
    troupe-mq/initial-members: {{ quote .Values.initialMembers }}
    troupe-mq/storage-size: {{ quote .Values.storage.size }}
spec:
  serviceName: {{ include "troupe.name" . }}-peers
  replicas: {{ .Values.replicas }}
  podManagementPolicy: Parallel # the initial members must start together to bootstrap
  selector:
    matchLabels: {{- include "troupe.selector" . | nindent 6 }}
  template: # must not depend on replicas, or scaling would restart every broker
    {{- replace "POD_CHECKSUM" (sha256sum $pod | quote) $pod }}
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

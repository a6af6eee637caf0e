{{- $name := include "troupe.name" . }}
{{- $check := print $name "-check" }}
{{- $pod := include "troupe.checkPod" . }}
{{- $hook := dict "helm.sh/hook" "pre-upgrade,pre-rollback"
  "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" -}}
{{ include "troupe.rbac" (list . $check $hook (dict "resources" (list "pods") "verbs" (list "list"))) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $check }}
  labels: {{- include "troupe.labels" . | nindent 4 }}
  annotations: {{- toYaml $hook | nindent 4 }}
stringData:
  troupe.yaml: |
    {{- include "troupe.brokerConfig" (list . 0) | nindent 4 }}
---
# Rejects an unsafe upgrade or rollback before it changes anything.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "troupe.jobName" (list $check $pod) }}
  labels: {{- include "troupe.labels" . | nindent 4 }}
  annotations: {{- toYaml $hook | nindent 4 }}
    helm.sh/hook-weight: "1"
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  ttlSecondsAfterFinished: 3600
  template: {{- $pod | nindent 4 }}

{{- define "troupe.checkPod" }}
{{- $name := include "troupe.name" . }}
{{- $check := print $name "-check" }}
{{- include "troupe.helperPod" (list . "check") }}
      args:
        - kubernetes
        - check-upgrade
        - --config=/etc/troupe/config/troupe.yaml
        - --replicas={{ .Values.replicas }}
        - --checksum={{ include "troupe.brokerPod" . | sha256sum }}
        - --peer-tls-stage={{ include "troupe.peerStage" . }}
        - --selector={{ include "troupe.selector" . | replace ": " "=" | replace "\n" "," }}
        - --allow-unsafe-restart={{ .Values.allowUnsafeRestart }}
      env:
        # This Secret still describes the running release. Argo CD also runs the hook before it exists.
        - name: CURRENT_REPLICAS
          valueFrom: {secretKeyRef: {name: {{ $name }}-config, key: replicas, optional: true}}
        - name: CURRENT_URL
          valueFrom: {secretKeyRef: {name: {{ $name }}-config, key: url, optional: true}}
        - {name: TROUPE_DATA_DIR, value: /var/lib/troupe/data} # for cordoned.log.dirs
        {{- /* A value that only a broker's pod can resolve becomes a placeholder, which is not validated. */}}
        {{- range .Values.env }}
        {{- if hasPrefix "TROUPE_" .name }}
        {{- $literal := not (or .valueFrom (contains "$(" (toString .value))) }}
        - {{ ternary . (dict "name" .name "value" (printf "${env:%s}" .name)) $literal | toJson }}
        {{- end }}
        {{- end }}
      volumeMounts: [{name: settings, mountPath: /etc/troupe/config}]
  restartPolicy: Never
  {{- if not .Values.serviceAccountName }}
  serviceAccountName: {{ $check }}
  {{- end }}
  volumes: [{name: settings, secret: {secretName: {{ $check }}}}]
{{- end }}

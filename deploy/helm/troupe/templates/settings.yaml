apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "troupe.name" . }}
  labels: {{- include "troupe.labels" . | nindent 4 }}
data:
  {{- range until (int .Values.replicas) }}
  {{ include "troupe.name" $ }}-{{ . }}.yaml: |
    join: {{ include "troupe.join" (list $ .) | quote }}
    {{- include "troupe.brokerConfig" (list $ .) | nindent 4 }}
  {{- end }}

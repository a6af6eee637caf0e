# Settings can contain passwords, so they are not stored in a ConfigMap.
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "troupe.name" . }}-config
  labels: {{- include "troupe.labels" . | nindent 4 }}
stringData:
  # The next upgrade reads these two keys.
  replicas: {{ quote .Values.replicas }}
  url: {{ include "troupe.url" . }}
  {{- range until (int .Values.replicas) }}
  {{ include "troupe.name" $ }}-{{ . }}.yaml: |
    join: {{ include "troupe.join" (list $ .) | quote }}
    {{- include "troupe.brokerConfig" (list $ .) | nindent 4 }}
  {{- end }}

{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "troupe.name" . }}
  labels: {{- include "troupe.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "troupe.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 9093}, {port: 9095}]
      from:
        - podSelector:
            matchLabels: {{- include "troupe.selector" . | nindent 14 }}
    - ports: [{port: 9092}, {port: 9094}, {port: 8081}] # for the console, the CLI and the helpers
      from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/instance: {{ .Release.Name }}
    - ports: [{port: 9092}, {port: 8081}]
      {{- with .Values.networkPolicy.clients }}
      from: {{ toJson . }}
      {{- end }}
    - ports: [{port: 9094}]
      {{- with .Values.networkPolicy.http }}
      from: {{ toJson . }}
      {{- end }}
    {{- if .Values.external.enabled }}
    - ports: [{port: 9096}]
      {{- with .Values.networkPolicy.external }}
      from: {{ toJson . }}
      {{- end }}
    {{- end }}
    {{- with .Values.networkPolicy.extraIngress }}{{ toYaml . | nindent 4 }}{{ end }}
{{- end }}

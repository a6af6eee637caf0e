{{- if .Values.serviceMonitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "troupe.name" . }}
  labels: {{- merge (include "troupe.labels" . | fromYaml) .Values.serviceMonitor.labels | toYaml | nindent 4 }}
spec:
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels: {{- include "troupe.selector" . | nindent 6 }}
      app.kubernetes.io/component: peers
  endpoints:
    - port: http
      path: /metrics
      interval: {{ .Values.serviceMonitor.interval }}
      scheme: {{ include "troupe.scheme" . | lower }}
      relabelings: # unlike the pod's IP address, its name is stable across restarts
        - {sourceLabels: [__meta_kubernetes_namespace, __meta_kubernetes_pod_name], separator: /, targetLabel: instance}
      {{- with include "troupe.httpSecret" . }}
      tlsConfig:
        serverName: {{ include "troupe.name" $ }}.{{ $.Release.Namespace }}.svc
        ca: {secret: {name: {{ quote . }}, key: ca.crt}}
      {{- end }}
      {{- with .Values.serviceMonitor.basicAuthSecretName }}
      basicAuth:
        username: {name: {{ quote . }}, key: username}
        password: {name: {{ quote . }}, key: password}
      {{- end }}
{{- end }}
{{- if .Values.prometheusRule.enabled }}
{{- /* files/rules.yml links to deploy/observability/rules.yml. helm package includes the contents. */}}
{{- $rules := .Files.Get "files/rules.yml" | fromYaml }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "troupe.name" . }}
  labels: {{- merge (include "troupe.labels" . | fromYaml) .Values.prometheusRule.labels | toYaml | nindent 4 }}
spec:
  groups: {{- required "files/rules.yml has no rules: enable symlinks in Git" $rules.groups | toYaml | nindent 4 }}
{{- end }}

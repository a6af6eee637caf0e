{{- define "troupe.guardPod" -}}
{{ include "troupe.helperPod" . }}
      args: [kubernetes, eviction-guard, ":9094", {{ include "troupe.url" (first .) | quote }}]
      readinessProbe:
        httpGet: {port: 9094}
        periodSeconds: 5
        timeoutSeconds: 5
        failureThreshold: 1
{{- end }}
{{- $guard := print "guard-" (include "troupe.guardPod" (list . "guard") | sha256sum | trunc 6) -}}
# At most one of the brokers and the guard may be unready, so an unready guard prevents the eviction of all brokers.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "troupe.name" . }}
  labels: {{- include "troupe.labels" . | nindent 4 }}
spec:
  minAvailable: {{ sub .Values.replicas (ternary 0 1 .Values.evictionGuard.enabled) }}
  selector:
    matchLabels:
      app.kubernetes.io/instance: {{ .Release.Name }}
    matchExpressions:
      - {key: app.kubernetes.io/name, operator: In, values: [{{ .Chart.Name }}, {{ .Chart.Name }}-{{ $guard }}]}
{{- if .Values.evictionGuard.enabled }}
---
# An unready guard must not fail an upgrade, and Helm does not wait for a StatefulSet with the OnDelete strategy.
# The name contains a hash of the pod template, so a change replaces the StatefulSet.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "troupe.name" . | trunc 39 | trimSuffix "-" }}-{{ $guard }}
  labels: {{- include "troupe.labels" . | nindent 4 }}
    app.kubernetes.io/component: eviction-guard
  annotations:
    argocd.argoproj.io/ignore-healthcheck: "true"
spec:
  serviceName: ""
  replicas: 1
  updateStrategy: {type: OnDelete}
  selector:
    matchLabels:
      app.kubernetes.io/name: {{ .Chart.Name }}-{{ $guard }}
      app.kubernetes.io/instance: {{ .Release.Name }}
  template: {{- include "troupe.guardPod" (list . $guard) | nindent 4 }}
{{- end }}

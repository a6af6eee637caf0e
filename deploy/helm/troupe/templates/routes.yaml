{{- /* A TLSRoute has one rule, so each host name needs its own route. */ -}}
{{- $e := .Values.external }}
{{- if and $e.enabled (eq $e.type "TLSRoute") }}
{{- $name := include "troupe.name" . }}
{{- $backends := dict "console" (dict "name" $name "port" 9094) "registry" (dict "name" $name "port" 8081)
  "bootstrap" (dict "name" (print $name "-external") "port" (int $e.port)) }}
{{- range $id := include "troupe.externalIDs" . | splitList " " }}
{{- $brokerBackend := dict "name" (print $name "-external-" $id) "port" (int $e.port) }}
---
apiVersion: gateway.networking.k8s.io/v1
kind: TLSRoute
metadata:
  name: {{ $name }}-{{ $id }}
  labels: {{- include "troupe.labels" $ | nindent 4 }}
  annotations: {{ toJson $e.annotations | replace "{id}" $id }}
spec:
  parentRefs: {{ toJson $e.parentRefs }}
  hostnames: [{{ include "troupe.externalHost" (list $ $id) | quote }}]
  rules:
    - backendRefs: [{{ get $backends $id | default $brokerBackend | toJson }}]
{{- end }}
{{- end }}

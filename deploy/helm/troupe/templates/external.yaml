{{- if .Values.external.enabled }}
{{- $e := .Values.external }}
{{- $isRouted := eq $e.type "TLSRoute" }}
{{- range $id := concat (list "bootstrap") (until (int .Values.replicas)) }}
{{- $annotations := deepCopy $e.annotations }}
{{- if contains "{id}" $e.host }}
{{- $annotations = merge $annotations (dict "external-dns.alpha.kubernetes.io/hostname" $e.host) }}
{{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "troupe.name" $ }}-external{{ if kindIs "int" $id }}-{{ $id }}{{ end }}
  labels: {{- include "troupe.labels" $ | nindent 4 }}
  {{- if not $isRouted }}
  annotations: {{ toJson $annotations | replace "{id}" (toString $id) }}
  {{- end }}
spec:
  {{- if $isRouted }}
  type: ClusterIP
  {{- else }}
  type: {{ $e.type }}
  externalTrafficPolicy: {{ $e.trafficPolicy }}
  {{- end }}
  {{- with $e.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  selector: {{- include "troupe.selector" $ | nindent 4 }}
  {{- if kindIs "int" $id }}
    statefulset.kubernetes.io/pod-name: {{ include "troupe.name" $ }}-{{ $id }}
  publishNotReadyAddresses: true # a broker can lead partitions while it is not ready
  {{- end }}
  ports:
    - name: kafka
      port: {{ $e.port }}
      targetPort: external
      {{- if eq $e.type "NodePort" }}
      nodePort: {{ include "troupe.externalPort" (list $ $id) }}
      {{- end }}
{{- end }}
{{- end }}

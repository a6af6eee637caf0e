{{- if and .Values.certManager.enabled (not .Values.tls.secretName) }}
{{- $name := include "troupe.name" . }}
{{- $service := printf "%s.%s.svc" $name .Release.Namespace }}
{{- $dns := list "localhost" $name $service (print $service "." .Values.clusterDomain)
  (print "*." (include "troupe.domain" .)) }}
{{- $ips := list "127.0.0.1" }}
{{- if and .Values.external.enabled (regexMatch "^[0-9.]+$" .Values.external.host) }}
{{- $ips = append $ips .Values.external.host }}
{{- else if .Values.external.enabled }}
{{- range include "troupe.externalIDs" . | splitList " " }}
{{- $dns = append $dns (include "troupe.externalHost" (list $ .)) }}
{{- end }}
{{- end }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}
  labels: {{- include "troupe.labels" . | nindent 4 }}
spec:
  secretName: {{ include "troupe.clientSecret" . }}
  issuerRef: {{ toJson .Values.certManager.issuerRef }}
  commonName: {{ $name }}
  dnsNames: {{ concat $dns .Values.certManager.extraDNSNames | uniq | toJson }}
  ipAddresses: {{ uniq $ips | toJson }}
  usages: [digital signature, server auth]
  privateKey: {algorithm: ECDSA, size: 256, encoding: PKCS8}
{{- end }}
{{- if and .Values.certManager.enabled (not .Values.peerTLS.secretName) }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ include "troupe.name" . }}-peer
  labels: {{- include "troupe.labels" . | nindent 4 }}
spec:
  secretName: {{ include "troupe.peerSecret" . }}
  issuerRef: {{ toJson .Values.certManager.issuerRef }}
  commonName: {{ include "troupe.name" . }}-peer
  uris: ["troupe://{{ include "troupe.name" . }}.{{ .Release.Namespace }}/node/*"]
  usages: [digital signature, server auth, client auth]
  privateKey: {algorithm: ECDSA, size: 256, encoding: PKCS8}
{{- end }}

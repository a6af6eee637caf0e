{{- define "troupe.name" -}}
{{- if contains .Chart.Name .Release.Name }}{{ .Release.Name | trunc 50 | trimSuffix "-" }}{{ else }}{{ printf "%s-%s" .Release.Name .Chart.Name | trunc 50 | trimSuffix "-" }}{{ end }}
{{- end }}

{{- define "troupe.selector" -}}
app.kubernetes.io/name: {{ .Chart.Name }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "troupe.labels" -}}
{{ include "troupe.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version }}
{{- end }}

{{- /* DNS domain of the headless service. Pods resolve as NAME-N.<domain>. */ -}}
{{- define "troupe.domain" -}}
{{ include "troupe.name" . }}-peers.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- /* The next three templates take (list $ ID). The ID of the bootstrap Service is "bootstrap". */ -}}
{{- define "troupe.podHost" -}}
{{ include "troupe.name" (first .) }}-{{ last . }}.{{ include "troupe.domain" (first .) }}
{{- end }}

{{- define "troupe.externalHost" -}}
{{ (first .).Values.external.host | replace "{id}" (last . | toString) }}
{{- end }}

{{- define "troupe.externalPort" -}}
{{- $e := (first .).Values.external }}
{{- if ne $e.type "NodePort" }}{{ int $e.port }}
{{- else if kindIs "string" (last .) }}{{ int $e.baseNodePort }}
{{- else }}{{ add $e.baseNodePort 1 (last .) }}
{{- end }}
{{- end }}

{{- /* Names of the certificate Secrets. An empty name disables TLS. */ -}}
{{- define "troupe.clientSecret" -}}
{{ .Values.tls.secretName | default (ternary (print (include "troupe.name" .) "-tls") "" .Values.certManager.enabled) }}
{{- end }}

{{- define "troupe.peerSecret" -}}
{{- $generated := ternary (print (include "troupe.name" .) "-peer-tls") "" .Values.certManager.enabled }}
{{- .Values.peerTLS.secretName | default $generated }}
{{- end }}

{{- define "troupe.httpSecret" -}}
{{ .Values.httpTLS.secretName | default (include "troupe.clientSecret" .) }}
{{- end }}

{{- define "troupe.scheme" -}}
{{ if include "troupe.httpSecret" . }}HTTPS{{ else }}HTTP{{ end }}
{{- end }}

{{- define "troupe.image" -}}
{{- with .Values.image }}
{{- .repository }}:{{ .tag | default $.Chart.AppVersion }}{{ with .digest }}@{{ . }}{{ end }}
{{- end }}
{{- end }}

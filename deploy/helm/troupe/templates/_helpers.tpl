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

{{- /* Initial cluster members in the format of the peers setting. */ -}}
{{- define "troupe.peers" -}}
{{- $all := list }}
{{- range $i := until (int .Values.initialMembers) }}
{{- $all = append $all (printf "%d@%s-%d.%s:9093/9095" $i (include "troupe.name" $) $i (include "troupe.domain" $)) }}
{{- end }}
{{- join "," $all }}
{{- end }}

{{- define "troupe.scheme" -}}
{{ if .Values.httpTLS.secretName }}HTTPS{{ else }}HTTP{{ end }}
{{- end }}

{{- /* Contents of troupe.yaml: user settings merged with the HTTPS listener settings. */ -}}
{{- define "troupe.settings" -}}
{{- if hasKey .Values.settings "metrics.listen" }}
{{- fail "settings.metrics.listen is managed by the chart; set httpTLS.secretName to enable HTTPS" }}
{{- end }}
{{- $https := dict }}
{{- if .Values.httpTLS.secretName }}
{{- $_ := set $https "listener.name.https.ssl.keystore.type" "PEM" }}
{{- $_ := set $https "listener.name.https.ssl.keystore.location" "/etc/troupe/https/tls.crt,/etc/troupe/https/tls.key" }}
{{- /* Kubernetes probes cannot present a client certificate. */ -}}
{{- if eq (get .Values.settings "ssl.client.auth" | toString) "required" }}
{{- $_ := set $https "listener.name.https.ssl.client.auth" "requested" }}
{{- end }}
{{- end }}
{{- range $name, $value := merge (deepCopy .Values.settings) $https }}
{{- /* Helm parses numbers in files as float64, so toString would format 1048576 as 1.048576e+06. */}}
{{- if and (kindIs "float64" $value) (eq $value (floor $value)) }}
{{- if gt $value 9007199254740991.0 }}
{{- fail (printf "settings.%s: quote integers of 2^53 or more to preserve their precision" $name) }}
{{- end }}
{{- $value = int64 $value }}
{{- end }}
{{ $name }}: {{ $value | toString | quote }}
{{- end }}
{{- end }}

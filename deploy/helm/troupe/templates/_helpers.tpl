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

{{- /* The values of {id} in external.host, separated by spaces. */ -}}
{{- define "troupe.externalIDs" -}}
{{ concat (list "bootstrap") (until (int .Values.replicas)) (.Values.external.expose | default list) | join " " }}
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

{{- define "troupe.serviceHost" -}}
{{ include "troupe.name" . }}.{{ .Release.Namespace }}.svc
{{- end }}

{{- define "troupe.url" -}}
{{ include "troupe.scheme" . | lower }}://{{ include "troupe.serviceHost" . }}:9094
{{- end }}

{{- /* peerTLS.stage, or "disabled" without a peer certificate. */ -}}
{{- define "troupe.peerStage" -}}
{{- if or (include "troupe.peerSecret" .) (contains "peer.tls.certificate" (include "troupe.userSettingNames" .)) }}
{{- .Values.peerTLS.stage }}
{{- else }}disabled{{ end }}
{{- end }}

{{- /*
A Role with one rule, bound to serviceAccountName or to a new ServiceAccount. The argument is
(list $ NAME ANNOTATIONS RULE).
*/ -}}
{{- define "troupe.rbac" -}}
{{- $root := first . }}
{{- $name := index . 1 }}
{{- $metadata := dict "name" $name "labels" (include "troupe.labels" $root | fromYaml) "annotations" (index . 2) }}
{{- if not $root.Values.serviceAccountName -}}
apiVersion: v1
kind: ServiceAccount
metadata: {{- toYaml $metadata | nindent 2 }}
---
{{ end -}}
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{- toYaml $metadata | nindent 2 }}
rules: [{{ set (last .) "apiGroups" (list "") | toJson }}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{- toYaml $metadata | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects: [{kind: ServiceAccount, name: {{ $root.Values.serviceAccountName | default $name }}}]
{{- end }}

{{- /* The CLI's variables, followed by ENV, which takes precedence. The argument is (list $ HOST ENV). */ -}}
{{- define "troupe.cliEnv" -}}
{{- $root := first . }}
{{- $v := $root.Values }}
{{- $all := dict "BOOTSTRAP_SERVERS" (dict "value" (print (index . 1) ":9092"))
  "SECURITY_PROTOCOL" (dict "value" $v.security) }}
{{- if and (hasSuffix "SSL" $v.security) (include "troupe.clientSecret" $root) }}
{{- $_ := set $all "SSL_CA_LOCATION" (dict "value" "/etc/troupe/client/ca.crt") }}
{{- end }}
{{- if and $v.cli.secretName (hasPrefix "SASL" $v.security) }}
{{- $username := dict "secretKeyRef" (dict "name" $v.cli.secretName "key" "username") }}
{{- $_ := set $all "SASL_USERNAME" (dict "valueFrom" $username) }}
{{- $_ := set $all "SASL_PASSWORD_FILE" (dict "value" "/etc/troupe/cli/password") }}
{{- else if $v.cli.secretName }}
{{- $_ := set $all "SSL_CERTIFICATE_LOCATION" (dict "value" "/etc/troupe/cli/tls.crt") }}
{{- $_ := set $all "SSL_KEY_LOCATION" (dict "value" "/etc/troupe/cli/tls.key") }}
{{- end }}
{{- range last . }}
{{- if hasPrefix "TROUPE_X_" .name }}{{ $_ := unset $all (trimPrefix "TROUPE_X_" .name) }}{{ end }}
{{- end }}
{{- $env := list }}
{{- range $name, $source := $all }}{{ $env = append $env (set $source "name" (print "TROUPE_X_" $name)) }}{{ end }}
{{- concat $env (last . | default list) | toYaml }}
{{- end }}

{{- /*
The pod template of a helper. The argument is (list $ COMPONENT). It ends inside the container, so that the caller can
add fields. The name label differs from that of the brokers, or the Services would select the pod.
*/ -}}
{{- define "troupe.helperPod" -}}
{{- $root := first . }}
{{- $v := $root.Values -}}
metadata:
  labels:
    app.kubernetes.io/name: {{ $root.Chart.Name }}-{{ last . }}
    app.kubernetes.io/instance: {{ $root.Release.Name }}
    app.kubernetes.io/component: {{ ternary "eviction-guard" (last .) (hasPrefix "guard" (last .)) }}
    {{- with omit $v.podLabels "app.kubernetes.io/component" }}{{ toYaml . | nindent 4 }}{{ end }}
  annotations: {{ toJson $v.helpers.podAnnotations }}
spec:
  automountServiceAccountToken: {{ eq (last .) "check" }}
  enableServiceLinks: false
  securityContext: {{ toJson $v.podSecurityContext }}
  {{- range $field, $value := pick $v "imagePullSecrets" "nodeSelector" "priorityClassName" "serviceAccountName"
    "tolerations" }}
  {{- if $value }}
  {{ $field }}: {{ toJson $value }}
  {{- end }}
  {{- end }}
  containers:
    - name: troupe
      image: {{ include "troupe.image" $root | quote }}
      imagePullPolicy: {{ $v.image.pullPolicy }}
      resources: {{ toJson $v.helpers.resources }}
      securityContext: {{ toJson $v.securityContext }}
      terminationMessagePolicy: FallbackToLogsOnError
{{- end }}

{{- /*
A Job's pod template is immutable, and kubectl apply does not delete the previous Job as Helm does. Each template
therefore has its own name, of at most 63 characters. The argument is (list PREFIX TEMPLATE).
*/}}
{{- define "troupe.jobName" -}}
{{ first . }}-{{ last . | sha256sum | trunc 6 }}
{{- end }}

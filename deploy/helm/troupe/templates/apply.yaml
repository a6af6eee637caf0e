{{- if .Values.apply.resources }}
{{- $name := print (include "troupe.name" .) "-apply" }}
{{- $pod := include "troupe.applyPod" . }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{- include "troupe.labels" . | nindent 4 }}
stringData:
  {{- /* toYaml can format large integers with an exponent. */}}
  {{ include "troupe.applyFile" . }}:
    {{ printf "%s # revision %d" (toJson .Values.apply.resources) (int .Values.apply.revision) | quote }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "troupe.jobName" (list $name $pod) }}
  labels: {{- include "troupe.labels" . | nindent 4 }}
  annotations:
    # Not after a rollback, because an old revision's prune and allow would delete newer resources.
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-delete-policy: before-hook-creation
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 1
  ttlSecondsAfterFinished: 3600
  template: {{- $pod | nindent 4 }}
{{- end }}

{{- /*
The file's name depends on the values, so that a change creates a new Job. It also prevents an earlier Job that retries
from combining its prune and allow flags with newer resources.
*/}}
{{- define "troupe.applyFile" -}}
resources-{{ toJson .Values.apply | sha256sum | trunc 12 }}.yaml
{{- end }}

{{- define "troupe.applyPod" }}
{{- $name := print (include "troupe.name" .) "-apply" }}
{{- /* Secret volume sources by directory in /etc/troupe. */}}
{{- $volumes := dict "apply" (dict "secretName" $name) }}
{{- with .Values.cli.secretName }}{{ $_ := set $volumes "cli" (dict "secretName" .) }}{{ end }}
{{- with include "troupe.clientSecret" . }}
{{- $_ := set $volumes "client" (dict "secretName" . "items" (list (dict "key" "ca.crt" "path" "ca.crt"))) }}
{{- end }}
{{- range .Values.apply.secrets }}{{ $_ := set $volumes (print "secrets/" .) (dict "secretName" .) }}{{ end }}
{{- include "troupe.helperPod" (list . "apply") }}
      args:
        - apply
        - -f=/etc/troupe/apply/{{ include "troupe.applyFile" . }}
        - --if-changed=helm
        - --wait=4m
        {{- range $flag, $values := pick .Values.apply "allow" "prune" }}
        {{- if $values }}
        - --{{ $flag }}={{ join "," $values }}
        {{- end }}
        {{- end }}
      env: {{- include "troupe.cliEnv" (list . (include "troupe.serviceHost" .) .Values.apply.env) | nindent 8 }}
      volumeMounts:
        {{- range $i, $dir := keys $volumes | sortAlpha }}
        - {name: secret-{{ $i }}, mountPath: /etc/troupe/{{ $dir }}}
        {{- end }}
  restartPolicy: Never
  volumes:
    {{- range $i, $dir := keys $volumes | sortAlpha }}
    - {name: secret-{{ $i }}, secret: {{ get $volumes $dir | toJson }}}
    {{- end }}
{{- end }}

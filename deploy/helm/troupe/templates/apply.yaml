{{- if .Values.apply.resources }}
{{- $name := print (include "troupe.name" .) "-apply" }}
{{- /* Secret volume sources by directory in /etc/troupe. */}}
{{- $volumes := dict "apply" (dict "secretName" $name) }}
{{- with .Values.cli.secretName }}{{ $_ := set $volumes "cli" (dict "secretName" .) }}{{ end }}
{{- with include "troupe.clientSecret" . }}
{{- $_ := set $volumes "client" (dict "secretName" . "items" (list (dict "key" "ca.crt" "path" "ca.crt"))) }}
{{- end }}
{{- range .Values.apply.secrets }}{{ $_ := set $volumes (print "secrets/" .) (dict "secretName" .) }}{{ end }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{- include "troupe.labels" . | nindent 4 }}
stringData:
  {{- /* toYaml can format large integers with an exponent. */}}
  resources.yaml: {{ printf "%s # revision %d" (toJson .Values.apply.resources) (int .Values.apply.revision) | quote }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}
  labels: {{- include "troupe.labels" . | nindent 4 }}
  annotations:
    # Not after a rollback, because an old revision's prune and allow would delete newer resources.
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-delete-policy: before-hook-creation
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 1
  ttlSecondsAfterFinished: 3600
  template: {{- include "troupe.helperPod" (list . "apply") | nindent 4 }}
          args:
            - apply
            - -f=/etc/troupe/apply/resources.yaml
            - --if-changed=helm
            - --wait=4m
            {{- range $flag, $values := pick .Values.apply "allow" "prune" }}
            {{- if $values }}
            - --{{ $flag }}={{ join "," $values }}
            {{- end }}
            {{- end }}
          env: {{- include "troupe.cliEnv" (list . (include "troupe.serviceHost" .) .Values.apply.env) | nindent 12 }}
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

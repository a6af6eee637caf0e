{{- $name := include "troupe.name" . -}}
# Fails the upgrade if it would delete the pod of a member. The Secret still describes the running release.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-check-scale
  labels: {{- include "troupe.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  ttlSecondsAfterFinished: 3600
  template: {{- include "troupe.helperPod" (list . "check-scale") | nindent 4 }}
          args: [kubernetes, check-scale, {{ quote .Values.replicas }}]
          env: # optional, because Argo CD also runs the hook before the installation
            - name: CURRENT_REPLICAS
              valueFrom: {secretKeyRef: {name: {{ $name }}-config, key: replicas, optional: true}}
            - name: CURRENT_URL
              valueFrom: {secretKeyRef: {name: {{ $name }}-config, key: url, optional: true}}
      restartPolicy: Never

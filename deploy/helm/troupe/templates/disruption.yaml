# Evict one node at a time so that partitions with three or more replicas retain quorum.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "troupe.name" . }}
  labels: {{- include "troupe.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "troupe.selector" . | nindent 6 }}

# Bootstrap service. Clients then connect to each node's advertised address.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "troupe.name" . }}
  labels: {{- include "troupe.labels" . | nindent 4 }}
  annotations: {{ toJson .Values.service.annotations }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "troupe.selector" . | nindent 4 }}
  ports:
    - {name: kafka, port: 9092, targetPort: kafka}
    - {name: http, port: 9094, targetPort: http}
    {{- if .Values.schemaRegistry.enabled }}
    - {name: registry, port: 8081, targetPort: registry}
    {{- end }}
---
# Headless service for pod DNS names. Peers must resolve each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "troupe.name" . }}-peers
  labels: {{- include "troupe.labels" . | nindent 4 }}
    app.kubernetes.io/component: peers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "troupe.selector" . | nindent 4 }}
  ports:
    - {name: kafka, port: 9092}
    - {name: control, port: 9093}
    - {name: http, port: 9094}
    - {name: bulk, port: 9095}
    {{- if .Values.schemaRegistry.enabled }}
    - {name: registry, port: 8081}
    {{- end }}

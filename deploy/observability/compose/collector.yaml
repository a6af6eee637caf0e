# Extends ../collector.yaml to send traces to Jaeger.
exporters:
  otlp_grpc/jaeger:
    endpoint: jaeger:4317
    tls: {insecure: true}
service:
  pipelines:
    traces: {exporters: [otlp_grpc/jaeger]}

# OpenTelemetry Collector (contrib distribution) configuration. It serves Troupe's metrics to Prometheus on port 8889
# and prints traces and logs. To store them, add an exporter, as in zipkin.yaml or compose/collector.yaml.
receivers:
  otlp:
    protocols:
      grpc: {endpoint: '${env:LISTEN_HOST:-127.0.0.1}:${env:OTLP_GRPC_PORT:-4317}'}
      http: {endpoint: '${env:LISTEN_HOST:-127.0.0.1}:${env:OTLP_HTTP_PORT:-4318}'}
processors:
  batch: {timeout: 1s}
exporters:
  debug: {verbosity: detailed}
  prometheus:
    endpoint: '${env:LISTEN_HOST:-127.0.0.1}:${env:EXPORTER_PORT:-8889}'
    enable_open_metrics: true # for exemplars
    # Series of stopped nodes and former leaders remain for this duration. It must exceed the export interval.
    metric_expiration: ${env:METRIC_EXPIRATION:-45s}
service:
  pipelines:
    metrics: {receivers: [otlp], processors: [batch], exporters: [prometheus]}
    traces: {receivers: [otlp], processors: [batch], exporters: [debug]}
    logs: {receivers: [otlp], processors: [batch], exporters: [debug]}

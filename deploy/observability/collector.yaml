# OpenTelemetry Collector configuration that receives and logs Troupe metrics and traces
# (otlp.endpoint=http://HOST:4317). To forward them, add an otlp exporter to the pipelines.
receivers:
  otlp:
    protocols:
      grpc: {endpoint: 127.0.0.1:4317}
      http: {endpoint: 127.0.0.1:4318}
processors:
  batch: {timeout: 1s}
exporters:
  debug: {verbosity: detailed}
  debug/brief: {verbosity: basic}
service:
  telemetry:
    metrics: {level: none}
  pipelines:
    traces: {receivers: [otlp], processors: [batch], exporters: [debug]}
    metrics: {receivers: [otlp], processors: [batch], exporters: [debug/brief]}

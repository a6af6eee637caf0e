# For a Prometheus 3 to which the nodes push their metrics. Start it with --web.enable-otlp-receiver, and set
# OTEL_EXPORTER_OTLP_METRICS_ENDPOINT=http://HOST:9090/api/v1/otlp/v1/metrics on each node.
# The dashboards and rules expect Prometheus's default translation of OTLP names.
global:
  evaluation_interval: 5s
rule_files: [rules.yml]

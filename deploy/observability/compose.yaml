# Three nodes with a monitoring stack, for local evaluation:
#   ./task image && docker compose -f deploy/observability/compose.yaml up
# No service requires authentication, so ports are published only on the loopback interface.
name: troupe-observability

x-telemetry: &telemetry
  OTEL_EXPORTER_OTLP_ENDPOINT: http://collector:4318
  OTEL_METRIC_EXPORT_INTERVAL: "5000"
  OTEL_TRACES_SAMPLER: parentbased_traceidratio
  OTEL_TRACES_SAMPLER_ARG: "0.01"
  TROUPE_CONSOLE_PROMETHEUS_URL: http://prometheus:9090
  TROUPE_TRACE_BUFFER_ENABLED: "true"

services:
  node1:
    extends: {file: ../docker/compose.yaml, service: node1}
    environment: *telemetry
    depends_on: [collector]
  node2:
    extends: {file: ../docker/compose.yaml, service: node2}
    environment: *telemetry
    depends_on: [collector]
  node3:
    extends: {file: ../docker/compose.yaml, service: node3}
    environment: *telemetry
    depends_on: [collector]
  collector:
    image: otel/opentelemetry-collector-contrib:0.165.0
    command: [--config=/etc/collector/base.yaml, --config=/etc/collector/jaeger.yaml]
    environment: {LISTEN_HOST: 0.0.0.0, METRIC_EXPIRATION: 20s}
    ports: ["127.0.0.1:4317:4317", "127.0.0.1:4318:4318"]
    volumes:
      - ./collector.yaml:/etc/collector/base.yaml:ro
      - ./compose/collector.yaml:/etc/collector/jaeger.yaml:ro
  prometheus:
    image: prom/prometheus:v3.5.0
    command: [--config.file=/etc/prometheus/prometheus.yml, --enable-feature=exemplar-storage]
    ports: ["127.0.0.1:9090:9090"]
    volumes:
      - ./compose/prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ./rules.yml:/etc/prometheus/rules.yml:ro
  jaeger:
    image: jaegertracing/jaeger:2.10.0
    ports: ["127.0.0.1:16686:16686"]
  grafana:
    image: grafana/grafana:12.2.0
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_AUTH_ANONYMOUS_ORG_ROLE: Editor
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/troupe-dashboards/cluster.json
    ports: ["127.0.0.1:3000:3000"]
    volumes:
      - ./compose/grafana-datasources.yaml:/etc/grafana/provisioning/datasources/troupe.yaml:ro
      - ./compose/grafana-dashboards.yaml:/etc/grafana/provisioning/dashboards/troupe.yaml:ro
      - ./dashboards:/etc/troupe-dashboards:ro

volumes: {node1: , node2: , node3: }

#!/bin/sh
# Runs a local three-node cluster with an OpenTelemetry Collector and Prometheus until Ctrl-C.
# Arguments are passed to troupe dev. Set PROMETHEUS to use a different Prometheus binary; the
# default, built by task observe:tools, has no web UI.
set -eu
root=$(cd "$(dirname "$0")/../.." && pwd)
mkdir -p "$root/data/observe"
"$root/.task/bin/collector" --config "$root/deploy/observability/collector.yaml" >"$root/data/observe/collector.log" 2>&1 &
collector=$!
"${PROMETHEUS:-$root/.task/bin/prometheus}" --config.file="$root/deploy/observability/prometheus.yml" --storage.tsdb.path="$root/data/observe/prometheus" \
	--web.listen-address=127.0.0.1:9090 >"$root/data/observe/prometheus.log" 2>&1 &
prometheus=$!
trap 'kill $collector $prometheus 2>/dev/null; wait' EXIT
trap '' INT # troupe dev transfers leadership first
cat <<TEXT
  console     http://127.0.0.1:9094/console/ (nodes 2 and 3: 9104, 9114), metrics at /metrics
  Prometheus  http://127.0.0.1:9090, alerts at /api/v1/alerts; example query: .task/bin/promtool query instant http://127.0.0.1:9090 troupe_nodes_up
  OTLP        traces and logs in data/observe/collector.log, received at http://127.0.0.1:4317; 1% of batches are sampled
  Grafana     import deploy/observability/dashboards/*.json with the data source http://127.0.0.1:9090
TEXT
"$root/bin/troupe" dev --set otlp.endpoint=http://127.0.0.1:4317 --set trace.ratio=0.01 "$@" || true

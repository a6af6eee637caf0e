// Package telemetry exports a node's metrics, at /metrics and over OTLP, and its logs and sampled
// traces, over OTLP. It isolates the rest of the broker from OpenTelemetry.
//
// Each metric is a metricFamily with a name, unit, labels, help text and a function that reads it
// from a node.Observation. Observations are collected on each scrape or push; hot paths update only
// plain counters and histograms.
//
// To add a metric, count it in the owning actor, expose it in node.Observation (see
// actors/node/internal/status), add it to a table listed in allFamilies, and regenerate the
// documentation with go test ./actors/telemetry -update.
package telemetry

package telemetry

import (
	"github.com/troupe-mq/troupe/actors/broker/telemetry/forward"
	"github.com/troupe-mq/troupe/actors/kafka/clientmetrics"
	"github.com/troupe-mq/troupe/actors/node"
)

// startClientForwarder starts forwarding client metrics if an OTLP endpoint is configured.
func (t *Telemetry) startClientForwarder() (err error) {
	if t.options.Endpoint != "" {
		t.clients, err = forward.New(forward.Options{
			Endpoint: t.options.Endpoint,
			Protocol: t.options.Protocol,
			Node:     t.options.NodeID,
			Logger:   t.options.Logger,
		})
	}
	return err
}

// ClientMetricsReceiver returns the receiver for client metrics (KIP-714), or nil without an OTLP
// endpoint.
func (t *Telemetry) ClientMetricsReceiver() clientmetrics.Receiver {
	if t.clients == nil {
		return nil
	}
	return t.clients
}

// clientFamilies returns the metrics about client telemetry. f may be nil.
func clientFamilies(f *forward.Forwarder) []metricFamily {
	lost := func() (dropped, failed uint64) {
		if f == nil {
			return 0, 0
		}
		return f.LostPushes()
	}
	return []metricFamily{
		{"troupe_client_metrics_instances", gauge, "{client}", nil,
			"Number of client instances that push metrics to this node or request telemetry " +
				"subscriptions (KIP-714).",
			readScalar(func(o *node.Observation) int { return o.ClientMetrics.Instances })},
		{"troupe_client_metrics_pushes_total", counter, "{push}", nil,
			"Total number of accepted client metrics pushes.",
			readScalar(func(o *node.Observation) uint64 { return o.ClientMetrics.Pushed })},
		{"troupe_client_metrics_throttled_total", counter, "{request}", nil,
			"Total number of client telemetry requests throttled for arriving before the push interval elapsed.",
			readScalar(func(o *node.Observation) uint64 { return o.ClientMetrics.Throttled })},
		{"troupe_client_metrics_dropped_total", counter, "{push}", nil,
			"Total number of client metrics pushes dropped because the forwarding queue was full.",
			readScalar(func(*node.Observation) uint64 { dropped, _ := lost(); return dropped })},
		{"troupe_client_metrics_errors_total", counter, "{push}", nil,
			"Total number of client metrics pushes lost because the OTLP collector was " +
				"unreachable or rejected them.",
			readScalar(func(*node.Observation) uint64 { _, failed := lost(); return failed })},
	}
}

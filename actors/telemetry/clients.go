package telemetry

import (
	"github.com/troupe-mq/troupe/actors/kafka/clientmetrics"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/actors/telemetry/forward"
)

// startClientForwarder starts forwarding client metrics if an OTLP endpoint is configured.
func (t *Telemetry) startClientForwarder() (err error) {
	if to := t.export.metrics; to.enabled() {
		t.clients, err = forward.New(forward.Options{
			Endpoint: to.url,
			Protocol: to.protocol,
			Node:     t.options.NodeID,
			Logger:   t.options.Logger,
			Fatal:    t.options.Fatal,
		})
	}
	return err
}

// CheckCollectorFiles returns an error if New would reject the certificate files for the OTLP
// collector. It starts nothing.
func CheckCollectorFiles(o Options) error {
	if !resolveExport(o).metrics.enabled() {
		return nil
	}
	return forward.CheckTLS()
}

// ClientMetricsReceiver returns the receiver for client metrics (KIP-714), or nil without an OTLP
// endpoint.
func (t *Telemetry) ClientMetricsReceiver() clientmetrics.Receiver {
	// Returning the nil pointer would produce a non-nil interface.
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
		{"troupe.client_metrics.instances", gauge, "{client}", nil,
			"Number of client instances that push metrics to this node or request telemetry " +
				"subscriptions (KIP-714).",
			readScalar(func(o *node.Observation) int { return o.ClientMetrics.Instances })},
		{"troupe.client_metrics.pushes", counter, "{push}", nil,
			"Total number of accepted client metrics pushes.",
			readScalar(func(o *node.Observation) uint64 { return o.ClientMetrics.Pushed })},
		{"troupe.client_metrics.throttled", counter, "{request}", nil,
			"Total number of client telemetry requests throttled for arriving before the push interval elapsed.",
			readScalar(func(o *node.Observation) uint64 { return o.ClientMetrics.Throttled })},
		{"troupe.client_metrics.dropped", counter, "{push}", nil,
			"Total number of client metrics pushes dropped because the forwarding queue was full.",
			readScalar(func(*node.Observation) uint64 { dropped, _ := lost(); return dropped })},
		{"troupe.client_metrics.errors", counter, "{push}", nil,
			"Total number of client metrics pushes lost because the OTLP collector was " +
				"unreachable or rejected them.",
			readScalar(func(*node.Observation) uint64 { _, failed := lost(); return failed })},
	}
}

package telemetry

import (
	"github.com/troupe-mq/troupe/actors/broker/telemetry/forward"
	"github.com/troupe-mq/troupe/actors/kafka/clientmetrics"
	"github.com/troupe-mq/troupe/actors/node"
)

// forward prepares what hands metrics of clients on, if there is where to.
func (t *Telemetry) forward() (err error) {
	if t.options.Endpoint != "" {
		t.clients, err = forward.New(forward.Options{Endpoint: t.options.Endpoint, Protocol: t.options.Protocol, Node: t.options.NodeID, Logger: t.options.Logger})
	}
	return err
}

// Clients takes what clients tell of themselves; nil if nobody wants it.
func (t *Telemetry) Clients() clientmetrics.Receiver {
	if t.clients == nil {
		return nil
	}
	return t.clients
}

// clientFamilies count what clients tell of themselves; f may be nil.
func clientFamilies(f *forward.Forwarder) []family {
	lost := func() (dropped, failed uint64) {
		if f == nil {
			return 0, 0
		}
		return f.Lost()
	}
	return []family{
		{"troupe_client_metrics_instances", gauge, "{client}", nil, "Clients that send their metrics to this node, or ask what is wanted of them.",
			number(func(o *node.Observation) int { return o.ClientMetrics.Instances })},
		{"troupe_client_metrics_pushes_total", counter, "{push}", nil, "Pushes of clients' metrics that were taken.",
			number(func(o *node.Observation) uint64 { return o.ClientMetrics.Pushed })},
		{"troupe_client_metrics_throttled_total", counter, "{request}", nil, "Requests about clients' metrics that came before their time.",
			number(func(o *node.Observation) uint64 { return o.ClientMetrics.Throttled })},
		{"troupe_client_metrics_dropped_total", counter, "{push}", nil, "Pushes lost because too many waited for the receiver.",
			number(func(*node.Observation) uint64 { dropped, _ := lost(); return dropped })},
		{"troupe_client_metrics_errors_total", counter, "{push}", nil, "Pushes lost because the receiver was away or refused them.",
			number(func(*node.Observation) uint64 { _, failed := lost(); return failed })},
	}
}

package telemetry

import "github.com/troupe-mq/troupe/actors/node"

// DroppedOutput counts the records that are missing from a node's logs.
type DroppedOutput struct{ LogRecords, AuditEvents uint64 }

// outputFamilies returns the metrics of the log and the audit log. dropped may be nil.
func outputFamilies(dropped func() DroppedOutput) []metricFamily {
	if dropped == nil {
		dropped = func() DroppedOutput { return DroppedOutput{} }
	}
	return []metricFamily{
		{"troupe.log_records.dropped", counter, "{record}", nil,
			"Total number of node log records dropped because the log output was blocked, slow or failing.",
			readScalar(func(*node.Observation) uint64 { return dropped().LogRecords })},
		{"troupe.audit_events.dropped", counter, "{event}", nil,
			"Total number of audit events dropped because of a rate limit, a full queue or a write error.",
			readScalar(func(*node.Observation) uint64 { return dropped().AuditEvents })},
	}
}

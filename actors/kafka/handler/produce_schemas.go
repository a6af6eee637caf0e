package handler

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/schemaregistry/host"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// beginSchemaValidation returns the inspector for the next batch of t, or nil if it needs none.
func (p *produceState) beginSchemaValidation(t *metadata.Topic) *batch.Inspector {
	policy := &t.Settings().Schemas
	if !policy.Enabled() {
		return nil
	}

	if p.schemas == nil {
		service, _ := p.call.Cluster.SchemaRegistry()
		if service == nil {
			return nil
		}
		p.schemas = service.NewValidator(p.call.Tenant, p.call.Cluster.Authorizer(), p.call.From)
	}
	return p.schemas.Begin(t.Name, policy)
}

// finishSchemaValidation applies the topic's schema policy to a verified batch. It may block the
// connection's reader, which preserves the order of the batches.
//
// The caller must pass a rejection to the replica, because an earlier attempt may have appended the
// batch before the policy or the registry changed.
func (p *produceState) finishSchemaValidation(t *metadata.Topic, b batch.Batch) (
	rejection *protocol.Error, records []kmsg.ProduceResponseTopicPartitionErrorRecord, retriable *protocol.Error,
) {
	policy := &t.Settings().Schemas
	if !policy.Enabled() {
		return nil, nil, nil
	}

	var verdict host.Verdict
	if p.schemas != nil {
		verdict = p.schemas.Finish(b)
	} else {
		verdict.Err = fmt.Errorf("node %d does not run the schema registry; set schema.registry.listen on every node",
			p.call.Cluster.Self())
	}
	p.call.reportVerdict(t, verdict, b.Count())

	switch {
	case policy.ReportOnly || verdict.Valid == b.Count():
		return nil, nil, nil
	case verdict.Invalid == 0: // All clients retry this code, and know that nothing was appended.
		return nil, nil, protocol.Errorf(kerr.NotEnoughReplicas,
			"cannot validate the schemas of topic %s: %v", t.Name, verdict.Err)
	}

	// Unlike other record errors, these have long messages.
	if p.recordErrorCount+len(verdict.Violations) <= maxRecordErrors/10 {
		p.recordErrorCount += len(verdict.Violations)
		for _, violation := range verdict.Violations {
			records = append(records, kmsg.ProduceResponseTopicPartitionErrorRecord{
				RelativeOffset: violation.Index, ErrorMessage: &violation.Reason,
			})
		}
	}

	first := verdict.Violations[0]
	return protocol.Errorf(kerr.InvalidRecord, "record %d failed schema validation: %s", first.Index, first.Reason),
		records, nil
}

// reportVerdict updates the metrics and logs failures. The node's logger rate-limits repeated
// messages.
func (c *Call) reportVerdict(t *metadata.Topic, v host.Verdict, records int32) {
	_, meters := c.Cluster.SchemaRegistry()
	meters.CountBatch(v, records)
	if v.Valid == records {
		return
	}

	client := host.Violator{
		Topic: t.Name, User: protocol.SanitizeLabel(c.Principal().Name), ClientID: protocol.SanitizeLabel(c.ClientID),
		Action: "reject",
	}
	if t.Settings().Schemas.ReportOnly {
		client.Action = "report"
	}

	if v.Err != nil {
		c.log.Warn("schema validation is unavailable", "topic", t.Name, "action", client.Action, "error", v.Err)
	}
	if v.Invalid <= 0 {
		return
	}
	shouldLog := meters.CountViolations(client, v.Invalid, c.Cluster.Runtime().Now())
	if shouldLog {
		c.log.Warn("records failed schema validation", "topic", t.Name, "action", client.Action, "client", c.Client,
			"user", client.User, "client_id", client.ClientID, "records", v.Invalid, "reason", v.Violations[0].Reason)
	}
}

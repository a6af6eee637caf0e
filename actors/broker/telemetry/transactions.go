package telemetry

import (
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol/txn"
)

var transactionFamilies = []family{
	{"troupe_transactions_open", gauge, "{transaction}", nil, "Transactions that are not over, of those that this node coordinates.", number(func(o *node.Observation) int { return o.Transactions.Open })},
	{"troupe_transactions_oldest_seconds", gauge, "s", nil, "For how long the oldest of them has been open. Beyond transaction.max.timeout.ms its partitions cannot be told of its end.", func(r *reading, p *points) {
		p.put(r.Transactions.Age.Seconds())
	}},
	{"troupe_transactions_ended_total", counter, "{transaction}", []string{"outcome"}, "Transactions whose end was decided here: committed, or aborted by their producer, because their time was up (timed out), or because another producer took their id (fenced). " +
		"Taken over are those whose end the coordinator before had decided.", func(r *reading, p *points) {
		p.put(float64(r.Transactions.Committed), "committed")
		for cause, n := range r.Transactions.Aborted {
			outcome := txn.Cause(cause).String()
			if txn.Cause(cause) == txn.ByProducer {
				outcome = "aborted"
			}
			p.put(float64(n), outcome)
		}
	}},
	{"troupe_transaction_markers_ms", histogram, "ms", nil, "From the decision that ends a transaction until all its partitions know.", func(r *reading, p *points) {
		p.spread(r.Transactions.MarkerLatency, millis)
	}},
	{"troupe_transaction_markers_waiting", gauge, "{marker}", nil, "Markers that partitions are to get and have not taken yet.", number(func(o *node.Observation) int64 { return o.Transactions.Markers })},
	{"troupe_partition_last_stable_offset_lag", gauge, "{offset}", ofPartition, "How far the first open transaction of a partition led here is behind the high watermark: what read_committed consumers do not get yet. Folded: the largest.",
		byReplica(largest, func(r *node.ReplicaStats) (float64, bool) {
			return float64(max(r.View.HighWatermark-r.View.LastStable, 0)), r.Topic != node.MetaTopic && r.View.Role == replica.Leader
		})},
	{"troupe_transactional_ids", gauge, "{id}", nil, "Transactional ids that this node coordinates.", number(func(o *node.Observation) int { return o.Transactions.IDs })},
	{"troupe_transaction_bytes", gauge, "By", nil, "About what they take in memory (bounded by a thirty-second of it).", number(func(o *node.Observation) int64 { return o.Transactions.Bytes })},
	{"troupe_transaction_unreadable_records_total", counter, "{record}", nil, "Records of __transaction_state that could not be read when transactions were loaded.",
		number(func(o *node.Observation) int64 { return o.Transactions.CorruptRecords })},
}

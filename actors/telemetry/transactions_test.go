package telemetry

import (
	"testing"

	"github.com/troupe-mq/troupe/actors/replica"
)

// Only the partition leader reports last stable offset lag.
func TestLastStableOffsetLag(t *testing.T) {
	o := newObservation(2)
	leader, follower := o.Replicas[0].View, o.Replicas[1].View
	leader.Role, leader.HighWatermark, leader.LastStable = replica.Leader, 100, 70
	follower.HighWatermark, follower.LastStable = 100, 50
	families, _, _ := scrapeMetrics(t, Partitions, o)
	const name = "troupe_partition_last_stable_offset_lag"
	if lag := seriesValue(t, families, name, "topic", "topic-000", "partition", "0"); lag != 30 {
		t.Errorf("got lag %v, want 30", lag)
	}
	if n := len(families[name].GetMetric()); n != 1 {
		t.Errorf("got %d series, want 1", n)
	}
}

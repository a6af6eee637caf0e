package telemetry

import (
	"testing"

	"github.com/troupe-mq/troupe/actors/replica"
)

// What an open transaction holds back is told by the partition's leader alone.
func TestLastStableOffsetLag(t *testing.T) {
	o := observation(2)
	leads, follows := o.Replicas[0].View, o.Replicas[1].View
	leads.Role, leads.HighWatermark, leads.LastStable = replica.Leader, 100, 70
	follows.HighWatermark, follows.LastStable = 100, 50
	families, _, _ := scrape(t, Partitions, o)
	const name = "troupe_partition_last_stable_offset_lag"
	if lag := at(t, families, name, "topic", "topic-000", "partition", "0"); lag != 30 {
		t.Errorf("it is %v", lag)
	}
	if n := len(families[name].GetMetric()); n != 1 {
		t.Errorf("%d replicas tell of it", n)
	}
}

package status

import (
	"testing"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Counter sums never decrease when a replica times out, stops or is deleted.
func TestCounterSumsAreMonotonic(t *testing.T) {
	image := &metadata.Image{Topics: map[string]*metadata.Topic{"orders": {}}}
	stats := func(total *replica.FinalCounters, records uint64) ReplicaStats {
		r := ReplicaStats{Topic: "orders", total: total}
		r.Status.Counts.Records = records
		return r
	}
	var counts counterHistory
	stays, leaves := &replica.FinalCounters{}, &replica.FinalCounters{}
	check := func(when, topic string, want uint64, read ...ReplicaStats) {
		t.Helper()
		got := counts.unlistedCounters(read, image)[topic].Records
		for _, r := range read {
			got += r.Status.Counts.Records
		}
		if got != want {
			t.Errorf("%s: %d records, want %d", when, got, want)
		}
	}
	check("both respond", "orders", 30, stats(stays, 10), stats(leaves, 20))
	check("one times out", "orders", 31, stats(stays, 11))
	check("it responds again", "orders", 36, stats(stays, 11), stats(leaves, 25))
	leaves.Store(replica.Counters{Records: 27})
	check("it stopped during the query", "orders", 38, stats(stays, 11), stats(leaves, 27))
	check("it was removed", "orders", 38, stats(stays, 11))
	check("no responses", "orders", 38)
	stays.Store(replica.Counters{Records: 12})
	image.Topics = nil
	check("the topic is deleted", "", 39)
	check("repeated after deletion", "", 39)
	if len(counts.last)+len(counts.stopped) != 1 {
		t.Errorf("stale entries retained: %v, %v", counts.last, counts.stopped)
	}
}

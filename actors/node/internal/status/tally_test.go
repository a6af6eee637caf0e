package status

import (
	"testing"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Sums over replicas only grow, whoever of them is silent, stops or is deleted.
func TestSumsDoNotGoBack(t *testing.T) {
	image := &metadata.Image{Topics: map[string]*metadata.Topic{"orders": {}}}
	of := func(total *replica.FinalCounters, records uint64) ReplicaStats {
		r := ReplicaStats{Topic: "orders", total: total}
		r.Status.Counts.Records = records
		return r
	}
	var counts tally
	stays, leaves := &replica.FinalCounters{}, &replica.FinalCounters{}
	look := func(when, topic string, want uint64, read ...ReplicaStats) {
		t.Helper()
		got := counts.rest(read, image)[topic].Records
		for _, r := range read {
			got += r.Status.Counts.Records
		}
		if got != want {
			t.Errorf("%s: %d records, want %d", when, got, want)
		}
	}
	look("both answer", "orders", 30, of(stays, 10), of(leaves, 20))
	look("one is silent", "orders", 31, of(stays, 11))
	look("it answers again", "orders", 36, of(stays, 11), of(leaves, 25))
	leaves.Store(replica.Counters{Records: 27})
	look("it stopped while it was asked", "orders", 38, of(stays, 11), of(leaves, 27))
	look("it has gone", "orders", 38, of(stays, 11))
	look("nobody answers", "orders", 38)
	stays.Store(replica.Counters{Records: 12})
	image.Topics = nil
	look("the topic is deleted", "", 39)
	look("that lasts", "", 39)
	if len(counts.last)+len(counts.gone) != 1 {
		t.Errorf("what is gone for good is remembered: %v, %v", counts.last, counts.gone)
	}
}

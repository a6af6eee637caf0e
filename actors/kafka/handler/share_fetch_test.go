package handler

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/sharepartition"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/sharedelivery"
)

// A fetch waits for the majorities of all its partitions at once, and takes no more than it may
// while it does. What was held by a leader that is not confirmed is not in the answer.
func TestTheLeadersOfAFetchAreConfirmedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const roundTrip, deposed = time.Second, 2
		of := make([]topicIDPartition, 20)
		for i := range of {
			of[i].partition = int32(i)
		}
		start := time.Now()
		got := acquireFromPartitions(actors.Goroutines{}, of, 1<<20, 25, func(p topicIDPartition, take *sharepartition.Take) {
			out := sharepartition.Taken{Records: []byte{0}, Acquired: []sharedelivery.Batch{{Last: min(3, take.MaxRecords) - 1}}}
			if take.Held(out); p.partition == deposed {
				out = sharepartition.Taken{Err: protocol.Errorf(kerr.NotLeaderForPartition, "deposed")}
			}
			time.AfterFunc(roundTrip, func() { take.Done(out) })
		})
		if took := time.Since(start); took != roundTrip {
			t.Errorf("it took %v", took)
		}
		if len(got) != 9 || got[8].Acquired[0].Last != 0 || got[deposed].Err == nil || len(got[deposed].Records) > 0 {
			t.Errorf("25 records in threes: %+v", got)
		}
	})
}

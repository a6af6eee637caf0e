package consumer

import (
	"slices"
	"strconv"
	"testing"

	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/proptest"
)

// Ten members that join together leave no heartbeat gap longer than a third of the interval. Only
// the first interval is shortened significantly.
func TestHeartbeatsStaggered(t *testing.T) {
	proptest.Check(t, longtest.Size(25, 100), func(t *rapid.T) {
		const interval = 5000
		start := rapid.Int64Range(-interval, 1<<42).Draw(t, "now")
		due := make([]int64, 10)
		for i := range due {
			id, at := strconv.Itoa(i), start
			for heartbeat := range 8 {
				wait := staggeredInterval(at, id, interval)
				if wait <= 0 || wait > interval || heartbeat > 0 && wait < interval*9/10 {
					t.Fatalf("heartbeat %d of %s has out-of-range interval %d ms", heartbeat, id, wait)
				}
				at += wait + 3 // network latency
			}
			due[i] = (at%interval + interval) % interval
		}
		slices.Sort(due)
		for i := range due {
			if next := (due[(i+1)%len(due)] - due[i] + interval) % interval; next > interval/3 {
				t.Fatalf("gap of %d ms exceeds a third of the interval; phases: %v", next, due)
			}
		}
	})
}

// Unowned partitions bypass the assignment rate limit once per interval.
func TestUnownedPartitionsBypassAssignmentInterval(t *testing.T) {
	g := &group{
		BaseGroup:   member.BaseGroup{Group: &offsets.Group{}},
		service:     &Service{config: Config{AssignmentInterval: member.FixedInterval(1000)}},
		targetEpoch: member.TargetEpoch{Epoch: 1, Timestamp: 5000},
	}
	for _, step := range []struct {
		now       int64
		free, due bool
	}{{5500, false, false}, {5500, true, true}, {5600, true, false}, {6000, false, true}} {
		g.hasUnownedPartitions = step.free
		if due := g.shouldAssignNow(step.now, &groupMember{}); due != step.due {
			t.Errorf("shouldAssignNow at %d with unowned=%v: unexpected result %v", step.now, step.free, due)
		}
	}
}

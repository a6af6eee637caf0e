package consumer

import (
	"slices"
	"strconv"
	"testing"

	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/protocol/group/member"
	"github.com/troupe-mq/troupe/protocol/group/offsets"
)

// Members that came at once are heard one after the other from then on: of ten, one within a third
// of the interval, whenever somebody looks. None comes more often than once in it for long.
func TestHeartbeatsAreKeptApart(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		const interval = 5000
		began := rapid.Int64Range(-interval, 1<<42).Draw(t, "now")
		due := make([]int64, 10)
		for i := range due {
			id, at := strconv.Itoa(i), began
			for beat := range 8 {
				wait := apart(at, id, interval)
				if wait <= 0 || wait > interval || beat > 0 && wait < interval*9/10 {
					t.Fatalf("beat %d of %s comes after %d ms", beat, id, wait)
				}
				at += wait + 3 // it is on its way
			}
			due[i] = (at%interval + interval) % interval
		}
		slices.Sort(due)
		for i := range due {
			if next := (due[(i+1)%len(due)] - due[i] + interval) % interval; next > interval/3 {
				t.Fatalf("nobody comes for %d ms: %v", next, due)
			}
		}
	})
}

// Members that come together make one assignment. What somebody left does not wait for that, once.
func TestWhatIsFreeDoesNotWait(t *testing.T) {
	g := &group{BaseGroup: member.BaseGroup{Group: &offsets.Group{}}, service: &Service{config: Config{AssignmentInterval: member.FixedInterval(1000)}}, targetEpoch: member.TargetEpoch{Epoch: 1, Timestamp: 5000}}
	for _, step := range []struct {
		now       int64
		free, due bool
	}{{5500, false, false}, {5500, true, true}, {5600, true, false}, {6000, false, true}} {
		g.hasUnownedPartitions = step.free
		if due := g.shouldAssignNow(step.now, &groupMember{}); due != step.due {
			t.Errorf("at %d, with something free %v: decided %v", step.now, step.free, due)
		}
	}
}

package handler

import (
	"slices"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/actors/nodehealth"
)

// scarceProducerIDs reserves a number of blocks, of which other clients use up all but the last.
type scarceProducerIDs struct {
	Transactions
	blocks   int
	timeouts []time.Duration
}

func (s *scarceProducerIDs) WaitForProducerIDs(timeout time.Duration) bool {
	s.timeouts = append(s.timeouts, timeout)
	return len(s.timeouts) <= s.blocks
}

func (s *scarceProducerIDs) NextProducerID() (int64, bool) { return 7, len(s.timeouts) == s.blocks }

func TestProducerIDWaitDependsOnHealth(t *testing.T) {
	limits := map[nodehealth.Status]time.Duration{healthyNode: 10 * time.Second, impairedNode: time.Second}
	for status, limit := range limits {
		for blocks := range 3 {
			c, ids := newFakeCluster(t, 3), &scarceProducerIDs{blocks: blocks}
			c.health = nodeStatuses{1: status}
			call := &Call{Cluster: c, transactions: ids, Request: &server.Request{Connection: &server.Connection{}}}

			_, ok := call.allocateProducerID()

			want := slices.Repeat([]time.Duration{limit}, max(blocks, 1))
			if ok != (blocks > 0) || !slices.Equal(ids.timeouts, want) {
				t.Errorf("state %v, %d blocks: got %v after the waits %v, want the waits %v",
					status.State, blocks, ok, ids.timeouts, want)
			}
		}
	}
}

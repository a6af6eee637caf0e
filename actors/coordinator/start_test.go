package coordinator

import (
	"log/slog"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// StartCoordinators loads state without a request, and AfterBatch receives the leader epoch.
func TestStartCoordinators(t *testing.T) {
	l := newTestNode(t)
	ref := l.openLeader(toyTopic, toyRaftGroup, toyReplica)
	epochs := make(chan int32, 100)
	h := New(Kind[*counters]{
		Name: "counters", Topic: toyTopic, New: newCounters, Partition: func(string, int) int32 { return 0 },
		AfterBatch: func(c *counters, epoch int32) {
			if c == nil {
				t.Error("AfterBatch received a nil state machine")
			}
			select {
			case epochs <- epoch:
			default:
			}
		},
	}, Options{
		Host: l.system, Runtime: actors.Goroutines{}, Image: func() *metadata.Image { return l.image },
		Replica: func(storage.RaftGroupID) *replica.Ref { return ref }, Logger: slog.New(slog.DiscardHandler),
	})
	t.Cleanup(h.Close)
	h.StartCoordinators()
	h.StartCoordinators() // idempotent
	select {
	case epoch := <-epochs:
		if epoch != ref.View().Epoch {
			t.Errorf("in epoch %d, want %d", epoch, ref.View().Epoch)
		}
	case <-time.After(polltest.HangTimeout):
		t.Fatal("timed out waiting for the coordinator to load")
	}
	h.Close()
	h.StartCoordinators() // no-op after Close
}

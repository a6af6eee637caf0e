package coordinator

import (
	"log/slog"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// Whoever has something to do that nobody asks for is awake without being asked, and what a core
// hands out is taken after its turns, with the epoch in which it leads.
func TestCoordinatorsAwaken(t *testing.T) {
	l := newLed(t)
	ref := l.lead(toyTopic, toyRaftGroup, toyReplica)
	turned := make(chan int32, 100)
	h := New(Kind[*counters]{
		Name: "counters", Topic: toyTopic, New: newCounters, Partition: func(string, int) int32 { return 0 },
		Turned: func(c *counters, epoch int32) {
			if c == nil {
				t.Error("a turn without a core")
			}
			select {
			case turned <- epoch:
			default:
			}
		},
	}, Options{
		Host: l.system, Runtime: actors.Goroutines{}, Image: func() *metadata.Image { return l.image },
		Replica: func(storage.RaftGroupID) *replica.Ref { return ref }, Logger: slog.New(slog.DiscardHandler),
	})
	t.Cleanup(h.Close)
	h.Awaken()
	h.Awaken() // those that are awake stay as they are
	select {
	case epoch := <-turned:
		if epoch != ref.View().Epoch {
			t.Errorf("in epoch %d, want %d", epoch, ref.View().Epoch)
		}
	case <-time.After(answeredWithin):
		t.Fatal("no coordinator loads that nobody asks")
	}
	h.Close()
	h.Awaken() // a node that stops begins nothing
}

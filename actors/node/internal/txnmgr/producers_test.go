package txnmgr

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/node/internal/nodectx"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Producer ids are there when they are wanted, each is given out once, and a metadata that does not
// answer at first is asked again.
func TestProducerIDsAreGivenOutOnce(t *testing.T) {
	here := nodectx.New(nodectx.Options{ID: 1, Runtime: actors.Goroutines{}, Log: slog.New(slog.DiscardHandler), Fatal: func(err error) { t.Error(err) }})
	t.Cleanup(func() { here.Stop(); here.WaitForTasks() })
	var asked atomic.Int64
	r := &Transactions{here: here, Options: Options{Submit: func(_ context.Context, c metadata.Command) (metadata.Result, error) {
		n := asked.Add(1)
		if n == 1 {
			return metadata.Result{}, errors.New("no leader")
		}
		return metadata.Result{FirstProducerID: n * c.AllocateProducerIDs.Count}, nil
	}}}
	r.producers.room = r
	if r.Identified(); asked.Load() != 1 {
		t.Fatalf("asked %d times", asked.Load())
	}
	var given sync.Map
	var all sync.WaitGroup
	for range 4 {
		all.Go(func() {
			for range producersBlock {
				r.Identified()
				id, ok := r.producers.next()
				if !ok {
					continue // others were faster
				}
				if _, twice := given.LoadOrStore(id, true); twice {
					t.Errorf("%d is given out twice", id)
				}
			}
		})
	}
	all.Wait()
	n := 0
	given.Range(func(any, any) bool { n++; return true })
	if n < 4*producersBlock-100 || asked.Load() > 8 {
		t.Errorf("%d ids were given out of %d blocks", n, asked.Load())
	}
}

// The topic of the coordinators may be deleted while transactions are ended.
func TestNobodyCoordinatesWithoutATopic(t *testing.T) {
	if (&Transactions{}).coordinates(&ending{}) {
		t.Fatal("a transaction of no partition is coordinated here")
	}
}

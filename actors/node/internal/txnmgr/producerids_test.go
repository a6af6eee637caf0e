package txnmgr

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

type submitFunc func(context.Context, metadata.Command) (metadata.Result, error)

func (f submitFunc) Submit(ctx context.Context, c metadata.Command) (metadata.Result, error) {
	return f(ctx, c)
}

func newProducerIDManager(t *testing.T, submit submitFunc) *Manager {
	nodeCtx := nodectx.New(nodectx.Options{
		ID:      1,
		Runtime: actors.Goroutines{},
		Log:     slog.New(slog.DiscardHandler),
		Fatal:   func(err error) { t.Error(err) },
	})
	t.Cleanup(func() { nodeCtx.Stop(); nodeCtx.WaitForTasks() })

	m := &Manager{nodeCtx: nodeCtx, Options: Options{Metadata: submit}}
	m.producers.mgr = m
	return m
}

func TestProducerIDWaitIsBoundedWithManyClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newProducerIDManager(t, func(ctx context.Context, _ metadata.Command) (metadata.Result, error) {
			<-ctx.Done()
			return metadata.Result{}, ctx.Err()
		})

		start := time.Now()
		var clients sync.WaitGroup
		for range 30 {
			clients.Go(func() {
				if m.WaitForProducerIDs(time.Second) {
					t.Error("got producer IDs without a commit")
				}
			})
		}
		clients.Wait()

		if elapsed := time.Since(start); elapsed > time.Second {
			t.Errorf("the last wait ended after %v, want at most 1s", elapsed)
		}
	})
}

// Producer IDs are unique and prefetched, and a failed fetch is retried.
func TestProducerIDsAreUnique(t *testing.T) {
	var fetches atomic.Int64
	r := newProducerIDManager(t, func(_ context.Context, c metadata.Command) (metadata.Result, error) {
		n := fetches.Add(1)
		if n == 1 {
			return metadata.Result{}, errors.New("no leader")
		}
		return metadata.Result{FirstProducerID: n * c.AllocateProducerIDs.Count}, nil
	})
	if r.WaitForProducerIDs(polltest.HangTimeout) || fetches.Load() != 1 {
		t.Fatalf("got %d fetches, want 1 that fails", fetches.Load())
	}
	var allocated sync.Map
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() {
			for range producerIDBlockSize {
				r.WaitForProducerIDs(polltest.HangTimeout)
				id, ok := r.producers.next()
				if !ok {
					continue // other goroutines exhausted the block
				}
				if _, duplicate := allocated.LoadOrStore(id, true); duplicate {
					t.Errorf("producer ID %d allocated twice", id)
				}
			}
		})
	}
	wg.Wait()
	n := 0
	allocated.Range(func(any, any) bool { n++; return true })
	if n < 4*producerIDBlockSize-100 || fetches.Load() > 8 {
		t.Errorf("allocated %d IDs with %d fetches, want about 4000 with at most 8", n, fetches.Load())
	}
}

// __transaction_state may be deleted while markers are in flight.
func TestIsCoordinatorWithoutStateTopic(t *testing.T) {
	if (&Manager{}).isCoordinator(&pendingTxn{}) {
		t.Fatal("isCoordinator = true without a state partition")
	}
}

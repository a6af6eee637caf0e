package manager

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/storage/objstore"
)

// testTransferRPC takes the time for which its handler makes progress.
var testTransferRPC = rpc.Method[transferRequest[time.Duration], rpc.Empty]{Name: "test-transfer"}

// newTransferManager returns a Manager whose transfers acquire a slot, make progress and then
// return the result of finish.
func newTransferManager(finish func(context.Context) error) *Manager {
	node := nodectx.New(nodectx.Options{ID: 1, Runtime: actors.Goroutines{}, Log: slog.New(slog.DiscardHandler)})
	registry := rpc.NewRegistry(node)
	m := New(node, Options{RPCs: registry})
	m.RegisterRPCs(registry)

	serveTransfer(m, registry, testTransferRPC, func(ctx context.Context, d time.Duration) (none rpc.Empty, _ error) {
		ctx, release, err := m.transfers.acquireSlot(ctx, node)
		if err != nil {
			return none, err
		}
		defer release()

		for range d / time.Second {
			if node.Wait(time.Second, ctx.Done()) == 0 {
				return none, ctx.Err()
			}
			objstore.ReportProgress(ctx, 1<<10)
		}
		return none, finish(ctx)
	})
	return m
}

func TestTransferOutlastsTimeoutWhileQueueProgresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTransferManager(context.Context.Err)

		var all sync.WaitGroup
		for i := range 3 * maxTransfers {
			all.Go(func() {
				if _, err := callTransfer(t.Context(), m, testTransferRPC, 1, 2*transferStallTimeout); err != nil {
					t.Errorf("transfer %d: %v", i, err)
				}
			})
		}
		all.Wait()
	})
}

func TestTransferFailsAfterStall(t *testing.T) {
	for _, progressTime := range []time.Duration{0, 10 * time.Minute} {
		for _, handlerHangs := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				m := newTransferManager(func(ctx context.Context) error {
					if handlerHangs { // like a read from a failed disk
						ctx = t.Context()
					}
					<-ctx.Done()
					return ctx.Err()
				})
				start := time.Now()

				_, err := callTransfer(t.Context(), m, testTransferRPC, 1, progressTime)

				if !errors.Is(err, errTransferStalled) {
					t.Errorf("got error %v, want %v", err, errTransferStalled)
				}
				stalledFor := time.Since(start) - progressTime
				if stalledFor < transferStallTimeout || stalledFor > transferStallTimeout+progressPollInterval {
					t.Errorf("failed %v after the last progress, want %v", stalledFor, transferStallTimeout)
				}
			})
		}
	}
}

func TestTransferStallIsNotHiddenByOtherTransfers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTransferManager(func(ctx context.Context) error {
			<-ctx.Done()
			return ctx.Err()
		})
		var other sync.WaitGroup
		other.Go(func() { _, _ = callTransfer(t.Context(), m, testTransferRPC, 1, 10*time.Minute) })
		defer other.Wait()
		start := time.Now()

		_, err := callTransfer(t.Context(), m, testTransferRPC, 1, 0)

		if !errors.Is(err, errTransferStalled) {
			t.Errorf("got error %v, want %v", err, errTransferStalled)
		}
		if elapsed := time.Since(start); elapsed != transferStallTimeout {
			t.Errorf("failed after %v, want %v", elapsed, transferStallTimeout)
		}
	})
}

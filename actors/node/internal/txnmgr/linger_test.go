package txnmgr

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-mq/troupe/actors/coordinator/txnmarker"
	"github.com/troupe-mq/troupe/actors/kafka/clusterinfo"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// newLingerSender returns a sender whose writes succeed immediately, and a counter of its requests.
func newLingerSender(t *testing.T, linger time.Duration) (*testSender, *atomic.Int64) {
	leaders := leaderFunc(func(storage.RaftGroupID) clusterinfo.LeaderAndISR {
		return clusterinfo.LeaderAndISR{Known: true, Node: 2}
	})
	w, requests := newTestSender(t, 1, leaders, nil), new(atomic.Int64)
	w.linger = linger
	w.write = func(context.Context, metadata.NodeID, []txnmarker.Request) ([]txnmarker.Failure, error) {
		requests.Add(1)
		return nil, nil
	}
	return w, requests
}

// A continuous stream of transactions is batched without delaying any marker beyond the linger time.
func TestMarkerLingerBatchesRequests(t *testing.T) {
	const transactions, interval = 200, 5 * time.Millisecond
	for linger, want := range map[time.Duration]int64{0: transactions, 48 * time.Millisecond: transactions / 10} {
		synctest.Test(t, func(t *testing.T) {
			w, requests := newLingerSender(t, linger)
			w.markerSender.onComplete = func(e *pendingTxn) {
				if d := time.Since(time.UnixMilli(e.PrepareTime)); d > linger {
					t.Errorf("linger %v: transaction %d completed after %v", linger, e.ProducerID, d)
				}
				w.completed <- e
			}
			for i := range int64(transactions) {
				e := newPendingTxn(i, 0)
				e.PrepareTime = (<-time.After(interval)).UnixMilli()
				w.sendMarkers(e)
			}
			for range transactions {
				w.await(t)
			}
			if got := requests.Load(); got != want {
				t.Errorf("linger %v: sent %d requests, want %d", linger, got, want)
			}
		})
	}
}

// A former coordinator must not send delayed markers: in protocol V1 they could end a later transaction.
func TestMarkerLingerDropsMarkersAfterLeadershipLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, requests := newLingerSender(t, 50*time.Millisecond)
		var deposed atomic.Bool
		w.isCoordinator = func(*pendingTxn) bool { return !deposed.Load() }
		w.sendMarkers(newPendingTxn(1, 0))
		deposed.Store(true)
		time.Sleep(w.linger) //nolint:forbidigo // advances the synctest clock
		synctest.Wait()
		if requests.Load() != 0 || w.unsent != 0 || len(w.inFlight) != 0 || len(w.completed) != 0 {
			t.Errorf("got %d requests, %d unsent markers, %d pending and %d completed transactions; want 0",
				requests.Load(), w.unsent, len(w.inFlight), len(w.completed))
		}
	})
}

package status

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// A health snapshot is expensive. Concurrent callers cause one collection, and one more for all
// that arrived during the first.
func TestConcurrentHealthChecksAreCoalesced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var reports atomic.Int64
		release := make(chan struct{})
		o := newTestObserver(actors.Goroutines{}, funcTransport{
			handle: func(_ context.Context, to metadata.NodeID, kind string, _ []byte) ([]byte, error) {
				if kind == reportRPC.Name {
					reports.Add(1)
					<-release
				}
				return metadata.Marshal(clusterhealth.Report{Node: to})
			},
		}, stubDeps{})
		defer o.nodeCtx.Stop()
		o.nodeCtx.SetImage(&metadata.Image{Nodes: map[metadata.NodeID]*metadata.Node{2: {ID: 2}}})
		var wg sync.WaitGroup
		for i := range 50 {
			wg.Go(func() {
				if i%2 == 0 {
					o.StopBlockers(t.Context(), 2)
				} else if c := o.Health(t.Context()); len(c.Nodes) != 1 || !c.Nodes[0].Up {
					t.Errorf("got nodes %+v, want one live node", c.Nodes)
				}
			})

			// Until the first collection has started, the other callers could still join it.
			synctest.Wait()
		}
		if n := reports.Load(); n != 1 {
			t.Errorf("got %d concurrent collections, want 1", n)
		}
		close(release)
		wg.Wait()
		if n := reports.Load(); n != 2 {
			t.Errorf("50 concurrent callers caused %d reports, want 2", n)
		}
	})
}

package status

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/node/health"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// To look at a cluster costs a turn of each of its replicas. However many ask how it is, one looks,
// and then another one for all who asked meanwhile.
func TestManyWhoAskAreToldTheSame(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var reports atomic.Int64
		release := make(chan struct{})
		o := observer(actors.Goroutines{}, asked{answer: func(_ context.Context, to metadata.NodeID, kind string, _ []byte) ([]byte, error) {
			if kind == reportRPC.Name {
				reports.Add(1)
				<-release
			}
			return metadata.Marshal(health.Report{Node: to})
		}}, bare{})
		defer o.nodeCtx.Stop()
		o.nodeCtx.SetImage(&metadata.Image{Nodes: map[metadata.NodeID]*metadata.Node{2: {}}})
		var all sync.WaitGroup
		for i := range 50 {
			all.Go(func() {
				if i%2 == 0 {
					o.StopBlockers(t.Context(), 2)
				} else if c := o.Health(t.Context()); len(c.Nodes) != 1 || !c.Nodes[0].Up {
					t.Errorf("it is told of %+v", c.Nodes)
				}
			})
		}
		synctest.Wait()
		if n := reports.Load(); n != 1 {
			t.Errorf("%d look at the cluster at once", n)
		}
		close(release)
		all.Wait()
		if n := reports.Load(); n != 2 {
			t.Errorf("50 who ask at once have a node report %d times", n)
		}
	})
}

package handler

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/actors/nodehealth"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// hungMetadataCluster never commits a metadata command.
type hungMetadataCluster struct{ *fakeCluster }

func (hungMetadataCluster) Submit(ctx context.Context, _ metadata.Command) (metadata.Result, error) {
	<-ctx.Done()
	return metadata.Result{}, ctx.Err()
}

func newProducerIDCall(c Cluster) *Call {
	return &Call{Cluster: c, Request: &server.Request{Connection: &server.Connection{}}}
}

func TestProducerIDWaitIsBoundedWithManyClients(t *testing.T) {
	limits := map[nodehealth.Status]time.Duration{healthyNode: 20 * time.Second, impairedNode: 2 * time.Second}
	for status, limit := range limits {
		c := hungMetadataCluster{newFakeCluster(t, 3)}
		c.health = nodeStatuses{1: status}
		synctest.Test(t, func(t *testing.T) {
			allocator, start := newProducerIDAllocator(c), time.Now()
			var clients sync.WaitGroup
			for range 30 {
				clients.Go(func() {
					_, err := allocator.allocate(newProducerIDCall(c))
					if protocol.Code(err) != kerr.CoordinatorNotAvailable.Code {
						t.Errorf("got error %v, want COORDINATOR_NOT_AVAILABLE", err)
					}
				})
			}
			clients.Wait()
			if elapsed := time.Since(start); elapsed > limit {
				t.Errorf("state %v: the last response took %v, want at most %v", status.State, elapsed, limit)
			}
		})
	}
}

func TestProducerIDIsAssignedByImpairedNodeWithQuorum(t *testing.T) {
	c := newFakeCluster(t, 3)
	c.health = nodeStatuses{1: impairedNode}
	if _, err := newProducerIDAllocator(c).allocate(newProducerIDCall(c)); err != nil {
		t.Error(err)
	}
}

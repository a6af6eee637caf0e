package topicadmin

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/supervisor"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// stalledCluster delays every placement until resume is closed.
type stalledCluster struct {
	*fakeCluster
	resume     chan struct{}
	placements atomic.Int32
}

func (c *stalledCluster) Place(ctx context.Context, r supervisor.Request) (metadata.Result, error) {
	c.placements.Add(1)
	select {
	case <-c.resume:
		return c.fakeCluster.Place(ctx, r)
	case <-ctx.Done():
		return metadata.Result{}, protocol.Errorf(kerr.RequestTimedOut, "placement was abandoned")
	}
}

// forEachSystemTopic runs test with a fake clock and a new cluster for each system topic.
func forEachSystemTopic(t *testing.T, test func(t *testing.T, c *stalledCluster, name string)) {
	names := []string{metadata.ConsumerOffsets, metadata.TransactionState, metadata.ShareGroupState, metadata.Schemas}
	for _, name := range names {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				test(t, &stalledCluster{fakeCluster: newEmptyCluster(t, 3), resume: make(chan struct{})}, name)
			})
		})
	}
}

// startEnsure requests a system topic, and returns once the request is blocked.
func startEnsure(ctx context.Context, c Cluster, name string) <-chan error {
	result := make(chan error, 1)
	go func() {
		if name == metadata.Schemas {
			result <- EnsureSchemas(ctx, c)
		} else {
			result <- EnsureInternal(ctx, c, name)
		}
	}()
	synctest.Wait()
	return result
}

func TestSystemCreationOutlivesCaller(t *testing.T) {
	forEachSystemTopic(t, func(t *testing.T, c *stalledCluster, name string) {
		ctx, disconnect := context.WithCancel(t.Context())
		result := startEnsure(ctx, c, name)

		disconnect()
		assertKafkaError(t, "disconnected caller", <-result, kerr.RequestTimedOut, "still being created")

		close(c.resume)
		synctest.Wait()
		if c.Image().Topics[name] == nil {
			t.Error("the topic was not created")
		}
	})
}

func TestSystemCreationIsShared(t *testing.T) {
	forEachSystemTopic(t, func(t *testing.T, c *stalledCluster, name string) {
		first := startEnsure(t.Context(), c, name)
		second := startEnsure(t.Context(), c, name)

		close(c.resume)

		assertKafkaError(t, "first caller", <-first, nil, "")
		assertKafkaError(t, "second caller", <-second, nil, "")
		if got := c.placements.Load(); got != 1 {
			t.Errorf("got %d placements, want 1", got)
		}
	})
}

func TestSystemCreationTimesOutAndCanBeRetried(t *testing.T) {
	forEachSystemTopic(t, func(t *testing.T, c *stalledCluster, name string) {
		start := time.Now()
		assertKafkaError(t, "stalled attempt", <-startEnsure(t.Context(), c, name), kerr.RequestTimedOut, "abandoned")
		if got := time.Since(start); got != systemCreationTimeout {
			t.Errorf("the attempt took %v on the fake clock, want %v", got, systemCreationTimeout)
		}

		close(c.resume)
		assertKafkaError(t, "retry", <-startEnsure(t.Context(), c, name), nil, "")
	})
}

//go:build linux && root

package chaos

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/hosts"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// rackConsumer consumes the topic "t" from the rack of a follower.
type rackConsumer struct {
	client   *kgo.Client
	follower int32
	source   atomic.Int32 // the node that last returned records
}

func newRackConsumer(seed, follower *cluster.Node) *rackConsumer {
	c := &rackConsumer{follower: follower.ID}
	c.client = seed.Client(kgo.ConsumeTopics("t"), kgo.Rack(fmt.Sprint(follower.ID)), kgo.WithHooks(c))
	return c
}

// OnFetchBatchRead implements kgo.HookFetchBatchRead.
func (c *rackConsumer) OnFetchBatchRead(b kgo.BrokerMetadata, _ string, _ int32, _ kgo.FetchBatchMetrics) {
	c.source.Store(b.NodeID)
}

// awaitSource produces and consumes until the records come from the follower, or from another node.
func (c *rackConsumer) awaitSource(t *testing.T, isFollower bool) {
	polltest.Eventually(t, "the consumer changes its replica", func(ctx context.Context) error {
		err := errors.Join(c.client.ProduceSync(ctx, &kgo.Record{Topic: "t"}).FirstErr(), c.client.PollFetches(ctx).Err())
		if err == nil && (c.source.Load() == c.follower) != isFollower {
			err = fmt.Errorf("fetched from node %d; the follower is %d", c.source.Load(), c.follower)
		}
		return err
	})
}

// refreshMetadataContinuously makes the client refresh its metadata until stop is called.
func (c *rackConsumer) refreshMetadataContinuously(t *testing.T) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	ticks := time.Tick(100 * time.Millisecond)
	go func() {
		for {
			select {
			case <-ticks:
				c.client.ForceMetadataRefresh()
			case <-ctx.Done():
				return
			}
		}
	}()
	return cancel
}

// awaitYieldingNode returns the end of a broken link that yields. The metadata leader does so if
// its other link was down within the last minute, which includes the start of the cluster.
func awaitYieldingNode(t *testing.T, a, b *cluster.Node) (yielding *cluster.Node) {
	yielded := regexp.MustCompile(`event=node\.(impaired|fenced)`)
	polltest.Eventually(t, "one end of the link yields", func(ctx context.Context) error {
		for _, n := range []*cluster.Node{a, b} {
			if n.LogMatches(yielded) && n.Ready(ctx) != nil {
				yielding = n
				return nil
			}
		}
		return errors.New("neither node is impaired or fenced")
	})
	return yielding
}

// Clients leave a faulty follower that they can still reach, although the leader epoch is unchanged.
func TestClientsLeaveFaultyNode(t *testing.T) {
	hosts.Require(t)
	for _, kind := range []string{"split", "partial", "stuck-disk"} {
		t.Run(kind, func(t *testing.T) {
			r := startTest(t, Config{racks: true})
			t.Parallel()
			controller := r.Cluster.Controller().ID
			faulty, leader := r.Cluster.Node(controller%3+1), r.Cluster.Node((controller+1)%3+1)
			r.Cluster.CreateTopicAt("t", []int32{leader.ID, faulty.ID, controller})
			r.Cluster.CreateTopicAt("local", []int32{faulty.ID})
			f := &Fault{Kind: kind, Nodes: []int{int(faulty.ID)}}
			if kind == "partial" {
				f.Nodes = append(f.Nodes, int(controller))
			}
			consumers := map[*cluster.Node]*rackConsumer{}
			for _, id := range f.Nodes {
				follower := r.Cluster.Node(int32(id))
				consumers[follower] = newRackConsumer(leader, follower)
				consumers[follower].awaitSource(t, true)
			}

			r.applyFault(f, phaseBegin)
			if kind == "partial" {
				faulty = awaitYieldingNode(t, faulty, r.Cluster.Node(controller))
			}

			// A consumer that refreshes its metadata before the redirect must still receive it.
			stopRefreshing := consumers[faulty].refreshMetadataContinuously(t)
			consumers[faulty].awaitSource(t, false)
			stopRefreshing()

			if kind == "split" {
				checkIsolatedNode(t, faulty)
			}
			r.applyFault(f, phaseEnd)
			r.Cluster.WaitReady()
		})
	}
}

// checkIsolatedNode verifies that the node disconnects a client that waits for a leader, but still
// serves its unreplicated partition.
func checkIsolatedNode(t *testing.T, n *cluster.Node) {
	polltest.Eventually(t, "the node closes the connection", func(ctx context.Context) error {
		if _, err := n.Broker().Request(ctx, kmsg.NewPtrMetadataRequest()); err == nil || ctx.Err() != nil {
			return errors.New("the connection is open")
		}
		return nil
	})
	ctx := polltest.Context(t)
	if err := n.Client(kgo.DisableIdempotentWrite()).ProduceSync(ctx, &kgo.Record{Topic: "local"}).FirstErr(); err != nil {
		t.Errorf("produce to the unreplicated partition: %v", err)
	}
}

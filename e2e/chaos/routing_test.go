//go:build linux && root

package chaos

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/hosts"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// fetchSource records the node that last returned records to a client.
type fetchSource struct{ atomic.Int32 }

// OnFetchBatchRead implements kgo.HookFetchBatchRead.
func (s *fetchSource) OnFetchBatchRead(b kgo.BrokerMetadata, _ string, _ int32, _ kgo.FetchBatchMetrics) {
	s.Store(b.NodeID)
}

// Clients leave a faulty follower that they can still reach, although the leader epoch is unchanged.
func TestClientsLeaveFaultyNode(t *testing.T) {
	hosts.Require(t)
	for _, kind := range []string{"split", "partial", "stuck-disk"} {
		t.Run(kind, func(t *testing.T) {
			r := Start(t, Config{racks: true})
			t.Parallel()
			controller := r.Cluster.Controller().ID
			faulty, leader := r.Cluster.Node(controller%3+1), r.Cluster.Node((controller+1)%3+1)
			r.Cluster.CreateTopicAt("t", []int32{leader.ID, faulty.ID, controller})
			r.Cluster.CreateTopicAt("local", []int32{faulty.ID})
			var source fetchSource
			client := leader.Client(kgo.ConsumeTopics("t"), kgo.Rack(fmt.Sprint(faulty.ID)), kgo.WithHooks(&source))
			awaitSource := func(isFaulty bool) {
				polltest.Eventually(t, time.Minute, "the consumer changes its replica", func(ctx context.Context) error {
					err := errors.Join(client.ProduceSync(ctx, &kgo.Record{Topic: "t"}).FirstErr(), client.PollFetches(ctx).Err())
					if err == nil && (source.Load() == faulty.ID) != isFaulty {
						err = fmt.Errorf("fetched from node %d; the faulty node is %d", source.Load(), faulty.ID)
					}
					return err
				})
			}
			awaitSource(true)

			f := &Fault{Kind: kind, Nodes: []int{int(faulty.ID)}}
			if kind == "partial" {
				f.Nodes = append(f.Nodes, int(controller))
			}
			r.applyFault(f, phaseBegin)
			awaitSource(false)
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
	polltest.Eventually(t, time.Minute, "the node closes the connection", func(ctx context.Context) error {
		if _, err := n.Broker().Request(ctx, kmsg.NewPtrMetadataRequest()); err == nil || ctx.Err() != nil {
			return errors.New("the connection is open")
		}
		return nil
	})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := n.Client(kgo.DisableIdempotentWrite()).ProduceSync(ctx, &kgo.Record{Topic: "local"}).FirstErr(); err != nil {
		t.Errorf("produce to the unreplicated partition: %v", err)
	}
}

package troupetest

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/actors/node/nodetest"
)

// pollInterval is the delay between checks of an awaited condition.
const pollInterval = 5 * time.Millisecond

// pollUntil calls check until it returns nil. After operationTimeout it fails the test with the
// last error.
func (c *Cluster) pollUntil(description string, check func(context.Context, *kadm.Client) error) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), operationTimeout)
	defer cancel()

	client := c.newInternalClient(c.Addresses()...)
	defer client.Close()
	admin := kadm.NewClient(client)

	var lastErr error
	for {
		err := check(ctx, admin)
		if err == nil {
			return
		}

		if lastErr == nil || !errors.Is(err, context.DeadlineExceeded) {
			lastErr = err // prefer the observed state to a deadline error
		}
		select {
		case <-ctx.Done():
			c.t.Fatalf("troupetest: timed out after %s waiting for %s; last state: %v",
				operationTimeout, description, lastErr)
		case <-time.After(pollInterval):
		}
	}
}

// awaitStartupImpairments waits until no broker regards a broker as impaired by its slow start.
// Placement avoids such a broker, so the first topics would be skewed on a busy machine.
func (c *Cluster) awaitStartupImpairments() {
	c.t.Helper()
	c.pollUntil("the brokers to see each other as started", func(context.Context, *kadm.Client) error {
		for _, n := range c.nodes {
			for id, status := range hooks.Node(n.broker).HealthView().Nodes {
				// Unlike RejectsAllClients, the cause also covers the local broker.
				if strings.Contains(status.Cause, "rejects all clients") {
					return fmt.Errorf("node %d regards node %d as impaired: %s", n.id, id, status.Cause)
				}
			}
		}
		return nil
	})
}

// AwaitCaughtUp waits until every running broker has stored and applied the acknowledged metadata
// changes, and the acknowledged records of its replicas of the given topics. An acknowledgement
// only means that a majority has a write, so call it before you stop, corrupt or query a particular
// broker and expect that broker to have the write.
//
// Call it before you stop a leader. Its followers may not know yet that its latest write was
// acknowledged, so a later call can return without waiting for that write.
//
// It skips paused brokers. It fails the test after three minutes if another broker cannot catch up,
// for example because that broker is isolated.
func (c *Cluster) AwaitCaughtUp(topics ...string) {
	c.t.Helper()

	// A paused broker cannot catch up, but it may be the only one that has applied a write.
	var running, followers []nodetest.Node
	for _, n := range c.nodes {
		if n.broker == nil {
			continue
		}

		source := nodetest.InProcess(int32(n.id), hooks.Node(n.broker).Progress)
		running = append(running, source)
		if !n.gate.isPaused() {
			followers = append(followers, source)
		}
	}

	nodetest.WaitCaughtUp(c.t, running, followers, topics...)
}

// AwaitInSync waits until every partition of the topic has exactly the given number of in-sync
// replicas. An in-sync replica can lack the latest records; [Cluster.AwaitCaughtUp] waits for them.
func (c *Cluster) AwaitInSync(topic string, replicas int) {
	c.t.Helper()
	c.pollUntil(fmt.Sprintf("%d in-sync replicas of %s", replicas, topic),
		func(ctx context.Context, admin *kadm.Client) error {
			results, err := admin.ListTopicsWithInternal(ctx, topic)
			if err != nil {
				return err
			}

			for _, p := range results[topic].Partitions.Sorted() {
				if len(p.ISR) != replicas {
					return fmt.Errorf("partition %d has ISR %v and replicas %v", p.Partition, p.ISR, p.Replicas)
				}
			}
			return results[topic].Err
		})
}

// AwaitGroup waits until a consumer group has the given state, such as "Stable" or "Empty", and
// member count.
func (c *Cluster) AwaitGroup(group, state string, members int) {
	c.t.Helper()
	c.pollUntil(fmt.Sprintf("group %s to be %s with %d members", group, state, members),
		func(ctx context.Context, admin *kadm.Client) error {
			results, err := admin.DescribeGroups(ctx, group)
			if err != nil {
				return err
			}
			if g := results[group]; g.Err != nil || g.State != state || len(g.Members) != members {
				return fmt.Errorf("group is %s with %d members (error: %v)", g.State, len(g.Members), g.Err)
			}
			return nil
		})
}

// AwaitLag waits until a group's total offset lag, as reported by `troupe group describe`, is at most
// maxLag. It adds all offsets of the assigned partitions without a commit.
func (c *Cluster) AwaitLag(group string, maxLag int64) {
	c.t.Helper()

	admin := adminclient.New(c.newInternalClient(c.Addresses()...))
	defer admin.Close()

	c.pollUntil(fmt.Sprintf("group %s to have a lag of at most %d", group, maxLag),
		func(ctx context.Context, _ *kadm.Client) error {
			g, err := admin.DescribeAnyGroup(ctx, group)
			if err != nil {
				return err
			}
			if err := admin.LoadCommitted(ctx, g); err != nil {
				return err
			}

			bounds, err := admin.ListAvailableBounds(ctx, adminclient.Topics(g)...)
			if err != nil {
				return err
			}

			lags := g.Lags(bounds)
			err = admin.ResolveLag(ctx, adminclient.LagOptions{}, lags)
			total := adminclient.TotalLag(lags)
			lag := total.Lag
			for _, p := range lags {
				if !p.Unlisted {
					lag += p.Lag.OffsetsWithoutCommit()
				}
			}

			if lag > maxLag || len(lags) == 0 || total.Unavailable > 0 || bounds.Ends.Error() != nil {
				return errors.Join(fmt.Errorf("lag is %d in %d partitions, of which %d are unavailable",
					lag, len(lags), total.Unavailable), err)
			}
			return nil
		})
}

// internalClientID is the client ID that the Cluster's own methods use. Such requests bypass
// control functions and request-level faults, which target only the test's clients.
const internalClientID = "troupetest"

// newInternalClient returns a client with internalClientID and the given seed brokers. The caller
// must close it.
func (c *Cluster) newInternalClient(addresses ...string) *kgo.Client {
	c.t.Helper()
	client, err := kgo.NewClient(kgo.ClientID(internalClientID), kgo.SeedBrokers(addresses...),
		kgo.MetadataMinAge(metadataMinAge))
	if err != nil {
		c.t.Fatalf("troupetest: create an internal client for %v: %v", addresses, err)
	}
	return client
}

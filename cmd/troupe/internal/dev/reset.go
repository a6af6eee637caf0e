package dev

import (
	"context"
	"fmt"
	"time"

	"github.com/troupe-mq/troupe/protocol/adminapi"
	"github.com/troupe-mq/troupe/protocol/backoff"
)

// reset removes all faults, starts the nodes that are down and waits until all replicas are in
// sync, so that the cluster tolerates the next fault. It does not change any data.
func (c *cluster) reset(ctx context.Context) error {
	if err := c.runOnEventLoop(c.restoreProcesses); err != nil {
		return err
	}

	// This waits for the HTTP listeners, without which the requests below would fail.
	if err := c.pushBlockedPeers(c.nodes...); err != nil {
		return err
	}
	if err := forEachNode(c.nodes, func(n Node) error { return n.postFault(ctx, "reset", nil) }); err != nil {
		return err
	}

	if err := awaitReady(ctx, c.nodes); err != nil {
		return err
	}
	return forEachNode(c.nodes, func(n Node) error {
		return retry(ctx, func() error { return checkRecovered(ctx, n) })
	})
}

// restoreProcesses clears the blocked peers, and starts or resumes every node. It must run on the
// event loop.
func (c *cluster) restoreProcesses() (err error) {
	clear(c.blocked)
	clear(c.down)

	for _, n := range c.nodes {
		if process := c.children[n.ID]; process.hasExited() {
			err = c.startNode(n)
		} else {
			err = process.setPaused(false)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkRecovered returns an error unless n reports that all nodes are up and all replicas in sync.
func checkRecovered(ctx context.Context, n Node) error {
	var status adminapi.ClusterStatus
	if err := queryAdminAPI(ctx, n, "/admin/status", &status); err != nil {
		return err
	}

	for _, peer := range status.Nodes {
		if !peer.Up {
			return fmt.Errorf("node %d is unreachable", peer.ID)
		}
	}
	if p := status.Partitions; p.Leaderless+p.UnderReplicated > 0 {
		return fmt.Errorf("%d partitions have no leader and %d are under-replicated", p.Leaderless, p.UnderReplicated)
	}
	return nil
}

const retryInterval = 100 * time.Millisecond

// retry calls attempt until it succeeds. When ctx is done, it returns the last error.
func retry(ctx context.Context, attempt func() error) error {
	for {
		err := attempt()
		if err == nil {
			return nil
		}

		if backoff.Sleep(ctx, retryInterval) != nil {
			return fmt.Errorf("timed out: %w", err)
		}
	}
}

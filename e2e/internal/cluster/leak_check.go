package cluster

import (
	"context"
	"fmt"
	"time"

	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// drainTimeout limits the wait for a node to release resources after its last client disconnects.
// It allows for an election on a loaded machine.
const drainTimeout = 60 * time.Second

// checkForLeaks closes the clients and verifies that every running node becomes idle with zero
// in-flight counters. Any remaining work indicates a leak or a busy loop.
func (c *Cluster) checkForLeaks() {
	if c.t.Failed() || c.flavor.Name() != (Troupe{}).Name() {
		return
	}

	c.closeClients()
	for _, n := range c.Running() {
		if n.process.paused || n.process.exitExpected {
			continue
		}
		if err := polltest.Poll(c.Timeout(drainTimeout), n.checkInFlightCounters); err != nil {
			c.t.Errorf("node %d has a nonzero in-flight counter after all clients closed: %v", n.ID, err)
		}
	}

	if err := polltest.Poll(c.Timeout(drainTimeout), c.checkIdle); err != nil {
		c.t.Errorf("node did not become idle after all clients closed: %v", err)
	}
}

// checkInFlightCounters returns an error if a counter is nonzero. It ignores an unreachable node,
// which may be partitioned or exiting.
func (n *Node) checkInFlightCounters(ctx context.Context) error {
	s, err := n.Status(ctx)
	if err != nil {
		return nil
	}

	for counter, value := range s.InFlight {
		if value != 0 {
			return fmt.Errorf("%s=%d", counter, value)
		}
	}
	return nil
}

// closeClients closes the clients that belong to the cluster.
func (c *Cluster) closeClients() {
	for _, n := range c.Nodes {
		if n.client != nil {
			n.client.Close()
			n.client = nil
		}
	}

	if c.admin != nil {
		c.admin.Close()
		c.admin = nil
	}
}

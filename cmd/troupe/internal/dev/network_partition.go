package dev

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"

	"github.com/troupe-mq/troupe/protocol/backoff"
)

// blockedPeers maps each node ID to the peers from which it is partitioned. The parent process owns
// this state so that it survives node restarts.
type blockedPeers map[int]map[int]bool

// set blocks or unblocks traffic in both directions between n and peers.
func (p blockedPeers) set(n Node, peers []Node, blocked bool) {
	for _, other := range peers {
		if other.ID != n.ID {
			p.setDirection(n.ID, other.ID, blocked)
			p.setDirection(other.ID, n.ID, blocked)
		}
	}
}

func (p blockedPeers) setDirection(from, to int, blocked bool) {
	switch {
	case !blocked:
		delete(p[from], to)
	case p[from] == nil:
		p[from] = map[int]bool{to: true}
	default:
		p[from][to] = true
	}
}

func (p blockedPeers) forNode(n Node) []int { return slices.Sorted(maps.Keys(p[n.ID])) }

// partitionNode disconnects n from the nodes in the "from" query parameter.
func (c *cluster) partitionNode(n Node, q url.Values) error {
	peers, err := selectNodes(c.nodes, "from", q.Get("from"))
	if err != nil {
		return err
	}
	if q.Get("from") == q.Get("node") && q.Get("from") != "all" {
		return errors.New("cannot partition a node from itself")
	}
	return c.setBlocked(n, peers, true)
}

// setBlocked blocks or unblocks traffic between n and peers, and notifies all nodes.
func (c *cluster) setBlocked(n Node, peers []Node, blocked bool) error {
	if err := c.runOnEventLoop(func() error {
		c.blocked.set(n, peers, blocked)
		return nil
	}); err != nil {
		return err
	}
	return c.pushBlockedPeers(c.nodes...)
}

// pushBlockedPeers sends each node its blocked peers. It retries connection errors because a newly
// started node may not be listening yet.
func (c *cluster) pushBlockedPeers(nodes ...Node) error {
	c.pushMu.Lock()
	defer c.pushMu.Unlock()

	ctx, cancel := context.WithTimeout(c.context, readyTimeout)
	defer cancel()

	return forEachNode(nodes, func(n Node) error {
		for {
			err := c.tryPushBlockedPeers(ctx, n)
			if !errors.As(err, new(*url.Error)) {
				return err
			}

			if backoff.Sleep(ctx, readyPollInterval) != nil {
				return fmt.Errorf("failed to send the list of blocked peers: %w", err)
			}
		}
	})
}

// tryPushBlockedPeers makes one attempt to send n its blocked peers. It skips a stopped or paused
// node, which receives the list when it restarts or resumes.
func (c *cluster) tryPushBlockedPeers(ctx context.Context, n Node) error {
	q := url.Values{}
	running := false
	err := c.runOnEventLoop(func() error {
		for _, id := range c.blocked.forNode(n) {
			q.Add("from", strconv.Itoa(id))
		}
		running = c.children[n.ID].isResponsive()
		return nil
	})

	if err != nil || !running {
		return err
	}
	return n.postFault(ctx, "cut", q)
}

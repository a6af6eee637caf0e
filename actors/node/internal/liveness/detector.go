package liveness

import (
	"slices"
	"time"

	"github.com/troupe-mq/troupe/raft/metadata"
)

const (
	// A disk is slow if a write takes slowDiskLatency, and slowDiskRatio times as long as on a
	// majority of the nodes.
	slowDiskLatency = time.Second
	slowDiskRatio   = 8
	// suspectDiskLatency starts the disk probes. It also replaces slowDiskLatency while the disk is
	// impaired, so that the lower load after a failover does not count as recovery.
	suspectDiskLatency = slowDiskLatency / 4
)

// Causes of impairment, as shown to operators.
const (
	causeDisk = "its disk is hung or much slower than the disks of its peers; check the disk"
	causeBulk = "its replication traffic does not reach its peers; check its connections to their bulk ports"
	causeLink = "it cannot connect to a node that its other peers can reach; check the network between the nodes"
)

// sample is the result of one check. The zero value shows no fault.
type sample struct {
	peers     []metadata.NodeID // all other nodes
	local     probeResponse
	responses map[metadata.NodeID]probeResponse
}

// isMajority reports whether n nodes are a majority of the cluster.
func (s sample) isMajority(n int) bool { return 2*n > len(s.peers)+1 }

// condition changes state after a number of consecutive checks. Counting checks instead of time
// excludes process pauses.
type condition struct {
	checksToSet, checksToClear int

	active bool
	streak int // consecutive checks that contradict active
}

func (c *condition) suspected() bool { return c.active || c.streak > 0 }

func (c *condition) observe(faulty bool) {
	limit := c.checksToSet
	if c.active {
		limit = c.checksToClear
	}
	if c.streak++; faulty == c.active || c.streak >= limit {
		c.active, c.streak = faulty, 0
	}
}

// detector decides from a series of samples whether a node is impaired.
type detector struct {
	self             metadata.NodeID
	disk, bulk, link condition
	previous         sample
}

func newDetector(self metadata.NodeID) *detector {
	return &detector{
		self: self,
		disk: condition{checksToSet: 5, checksToClear: 10},
		bulk: condition{checksToSet: 4, checksToClear: 3},
		link: condition{checksToSet: 8, checksToClear: 3}, // plain writes continue, so failover is less urgent
	}
}

// observe records a sample and returns the cause of the node's impairment, or "".
func (d *detector) observe(s sample) string {
	d.disk.observe(d.isDiskSlow(s))
	d.bulk.observe(d.isBulkBlocked(s))
	d.link.observe(d.mustYieldForLink(s))
	d.previous = s
	switch {
	case d.disk.active:
		return causeDisk
	case d.bulk.active:
		return causeBulk
	case d.link.active:
		return causeLink
	}
	return ""
}

func (d *detector) isDiskSlow(s sample) bool {
	threshold := slowDiskLatency
	if d.disk.active {
		threshold = suspectDiskLatency
	}
	faster := 0
	for _, r := range s.responses {
		if slowDiskRatio*r.DiskLatency <= s.local.DiskLatency {
			faster++
		}
	}
	return s.local.DiskLatency >= threshold && s.isMajority(faster)
}

// isBulkBlocked reports whether a majority responds but has received no bulk frame from this node
// since the previous check. A saturated connection has high latency, but still delivers frames.
func (d *detector) isBulkBlocked(s sample) bool {
	blocked := 0
	for id, r := range s.responses {
		if before, ok := d.previous.responses[id]; ok && before.BulkReceived == r.BulkReceived {
			blocked++
		}
	}
	return s.isMajority(blocked)
}

// mustYieldForLink reports whether this node must stop leading because of a broken link.
// Coordinators and partition leaders call each other, so only one end of the link may lead: the
// metadata leader, or else the node with the lower ID.
func (d *detector) mustYieldForLink(s sample) bool {
	if s.local.MetaLeader == d.self {
		return false
	}
	for _, r := range s.responses {
		for _, other := range r.Connected {
			unreachable := slices.Contains(s.peers, other) && !slices.Contains(s.local.Connected, other)
			if unreachable && (other == r.MetaLeader || other < d.self) {
				return true
			}
		}
	}
	return false
}

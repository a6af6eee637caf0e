package nodehealth

import "time"

// fault is a node's reason for not being healthy. The values are sent between nodes.
type fault uint64

const (
	noFault fault = iota
	faultStale
	faultIsolated
	faultDisk
	faultBulk
	faultLink
	faultComponent
	faultRejection
	faultClosed
	faultStaleNoBulk
)

func (f fault) state() State {
	switch f {
	case noFault:
		return Healthy
	case faultStale, faultStaleNoBulk:
		return Stale
	case faultIsolated:
		return Isolated
	default: // includes the faults of later versions
		return Impaired
	}
}

func (f fault) cause() string { return causes[f] }

var causes = map[fault]string{
	faultStale:     "its metadata is stale, so it rejects clients; check its disk and its link to the metadata leader",
	faultIsolated:  "it reaches no majority of the nodes, and the metadata has no leader; check nodes and network",
	faultDisk:      "its disk is hung or much slower than the disks of its peers; check the disk",
	faultBulk:      "its replication traffic does not reach its peers; check its connections to their bulk ports",
	faultLink:      "it cannot connect to a node that its other peers can reach; check the network between the nodes",
	faultComponent: "one of its components has stopped working; check its log",
	faultRejection: "it rejects clients; see troupe cluster status",
	faultClosed:    "it rejects all clients; see troupe cluster status",

	faultStaleNoBulk: "its metadata is stale, so it rejects clients; no replication traffic arrives from the " +
		"metadata leader, so check the network path to its bulk port",
}

const (
	// A disk is slow if a write takes slowDiskLatency, and slowDiskRatio times as long as on a
	// majority of the live nodes.
	slowDiskLatency = time.Second
	slowDiskRatio   = 8
	// suspectDiskLatency starts the disk probes. It also replaces slowDiskLatency while the disk is
	// impaired, so that the lower load after a failover does not count as recovery.
	suspectDiskLatency = slowDiskLatency / 4
)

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

	c.streak++
	if faulty == c.active || c.streak >= limit {
		c.active = faulty
		c.streak = 0
	}
}

// checkDisk compares the probe writes of the local node with those of its peers.
//
// An absolute limit would cause elections under overload. With a comparison, a uniformly slow
// cluster does not fail over, because no node would be a better leader.
func (m *Machine) checkDisk() {
	threshold := slowDiskLatency
	if m.disk.active {
		threshold = suspectDiskLatency
	}

	latency := m.input.DiskLatency
	faster := m.countReports(func(p *peer) bool { return slowDiskRatio*p.report.diskLatency <= latency })

	// The latency is that of the last probe write, so it can be arbitrarily old unless the probes
	// are running.
	slow := m.probingDisk && latency >= threshold && m.isLiveMajority(faster)
	m.disk.observe(slow)

	m.probingDisk = m.canCompare() && (m.disk.suspected() || m.input.DiskWait >= suspectDiskLatency)
}

// checkBulk decides whether a majority of the live nodes has received no bulk frame from the local node
// since the previous check. A saturated connection has high latency, but still delivers frames.
func (m *Machine) checkBulk() {
	blocked := 0
	for _, p := range m.peers {
		// An old report would repeat the count of the previous check, which looks like blocked
		// traffic.
		if !p.hasReport() || m.now-p.reportedAt > checkInterval {
			continue
		}

		if l := p.report.linkTo(m.self); l != nil {
			if l.bulkReceived == p.bulkDelivered {
				blocked++
			}
			p.bulkDelivered = l.bulkReceived
		}
	}

	// An idle node sends no bulk frames, so an unchanged count shows a fault only while the probes
	// are running.
	m.bulk.observe(m.probingBulk && m.isLiveMajority(blocked))
	m.probingBulk = m.canCompare() && (m.bulk.suspected() || m.input.HasStalledLeader())
}

// canCompare reports whether the peers alone can form a majority of the live nodes.
func (m *Machine) canCompare() bool { return m.isLiveMajority(m.livePeers()) }

// isLiveMajority reports whether n nodes are a majority of the members that are not down. A stopped
// node provides no measurement, so it must not prevent a comparison.
func (m *Machine) isLiveMajority(n int) bool { return 2*n > m.livePeers()+1 }

func (m *Machine) livePeers() (n int) {
	for _, p := range m.peers {
		if p.member && p.alive() {
			n++
		}
	}
	return n
}

package nodehealth

// A node is stale when this many checks find the same committed entry missing. Counting checks
// instead of time excludes process pauses and quorum loss. A node that is connected to the metadata
// leader may only be overloaded, so its limit is higher.
const (
	maxFailedChecks       = 30
	maxDisconnectedChecks = 10
)

// ObserveMetadata records a comparison of the applied metadata index with the read index. committed
// is 0 if the quorum was unreachable.
func (m *Machine) ObserveMetadata(applied, committed uint64) {
	// If the leader must yield, the node is about to be connected to its successor.
	m.lag.observe(applied, committed, m.input.MetaLeader >= 0 || m.outranksMetaLeader())
}

// SuspectsMetadata reports whether the node lags or has no metadata leader. If so, the caller must
// call ObserveMetadata every second.
func (m *Machine) SuspectsMetadata() bool { return m.lag.missing != 0 || m.input.MetaLeader < 0 }

// maxBulkSilence is the time without replication traffic after which a stale node blames its bulk
// connection. A leader sends a lagging follower an append after every heartbeat response.
const maxBulkSilence = 10 * second

// isBulkFromMetaLeaderBlocked reports whether only the metadata leader's control traffic arrives.
func (m *Machine) isBulkFromMetaLeaderBlocked() bool {
	i, isPeer := m.search(m.input.MetaLeader)
	return isPeer && m.peers[i].alive() && m.now-m.peers[i].bulkReceivedAt >= maxBulkSilence
}

// metadataLag decides from a series of checks whether the image is stale.
type metadataLag struct {
	missing      uint64 // a committed index that the node has not applied, or 0
	failed       int    // checks that reached the quorum while the index was missing
	disconnected int    // failed checks without a connection to the metadata leader
}

func (l *metadataLag) stale() bool {
	return l.failed >= maxFailedChecks || l.disconnected >= maxDisconnectedChecks
}

// observe records a check. committed is the read index, or 0 if the quorum was unreachable.
func (l *metadataLag) observe(applied, committed uint64, connected bool) {
	// Forced recovery can move the commit index backward, below the missing index.
	caughtUp := committed != 0 && applied >= committed
	if applied >= l.missing || caughtUp {
		*l = metadataLag{}
	}
	if applied >= committed {
		return
	}

	l.failed++
	if !connected {
		l.disconnected++
	}

	// A stale node must reach the latest index, so that partial progress does not unfence it.
	if l.missing == 0 || l.stale() {
		l.missing = committed
	}
}

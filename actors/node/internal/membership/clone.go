package membership

import (
	"fmt"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// A cloned machine or volume has the ID and incarnation of a member, and can look like the member's
// next run. The process that the cluster is connected to takes precedence while it responds.

// isClone reports whether a run uses a copy of the disk of a member that is still running. It can
// block for one handshake.
func (m *Manager) isClone(node metadata.NodeID, incarnation, runID uint64) bool {
	if node == m.nodeCtx.ID {
		self := m.nodeCtx.Identity()
		return self.Incarnation == incarnation && self.Run.ID != runID
	}
	if m.peerRuns.isCurrent(node, runID) || !m.nodeCtx.Transport.Up(node) {
		return false
	}

	// An up-to-date copy sends the same run report as a restart. The only difference is that the
	// previous run still responds on the existing connection.
	running, ok := m.handshakePeer(node, m.newHandshake())
	return ok && running.Incarnation == incarnation && running.RunID != runID
}

// cloneError rejects a process that runs on a copy of a running member's disk.
type cloneError struct{ node metadata.NodeID }

func (e cloneError) Error() string {
	return fmt.Sprintf("node %d is already running with a copy of this data directory: to add a node, use "+
		"another node.id and an empty directory; to move the node, stop it before you copy its directory", e.node)
}

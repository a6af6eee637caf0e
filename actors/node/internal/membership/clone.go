package membership

import (
	"fmt"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// A cloned machine or volume has the ID and incarnation of a member, and can look like the member's
// next run. The process that the cluster is connected to takes precedence while it responds.
//
// A service manager restarts the rejected process, which would succeed as soon as the member is
// down. The rejection is therefore permanent if it is certain which of the two is the member.

// cloneVerdict is a peer's assessment of a run.
type cloneVerdict struct {
	// Clone means that another process runs on the same disk.
	Clone bool `json:"Clone,omitempty"`
	// OtherIsMember means that the peer has accepted the run of that process, and that the metadata
	// has its address. Peers can be connected to different copies, but only one is registered.
	OtherIsMember bool `json:"OtherIsMember,omitempty"`
}

// detectClone determines whether a run uses a copy of the disk of a node that is still running. It
// records nothing, and can block for one handshake.
func (m *Manager) detectClone(node metadata.NodeID, incarnation, runID uint64) cloneVerdict {
	if node == m.nodeCtx.ID {
		self := m.nodeCtx.Identity()
		return cloneVerdict{Clone: self.Incarnation == incarnation && self.Run.ID != runID}
	}
	if m.peerRuns.isCurrent(node, runID) || !m.nodeCtx.Transport.Up(node) {
		return cloneVerdict{}
	}

	// An up-to-date copy sends the same run report as a restart. The only difference is that the
	// previous run still responds on the existing connection. After a restart it cannot, however
	// quick the restart was, because it released the data directory before the new run began.
	running, ok := m.handshakePeer(node, m.newHandshake())
	if !ok {
		return cloneVerdict{}
	}
	return m.compareRuns(node, running, incarnation, runID)
}

// compareRuns returns the verdict on a run, given the handshake of a process that is running.
func (m *Manager) compareRuns(node metadata.NodeID, running handshake, incarnation, runID uint64) cloneVerdict {
	if running.Incarnation != incarnation || running.RunID == runID {
		return cloneVerdict{}
	}

	registered := m.nodeCtx.Image().Nodes[node]
	isRegistered := registered != nil && registered.Control == running.Control
	return cloneVerdict{Clone: true, OtherIsMember: isRegistered && m.peerRuns.isCurrent(node, running.RunID)}
}

// isMovedRun reports whether a run is not recorded yet, and has another address than the member.
func (m *Manager) isMovedRun(node metadata.NodeID, req runCheckRequest) bool {
	return m.isAtUnregisteredAddress(node, req.Control) && !m.peerRuns.isCurrent(node, req.Report.ID)
}

// memberProbeTimeout lets a rolled-back node receive its result before its own request times out,
// even if no process has the member's address.
const memberProbeTimeout = handshakeTimeout / 2

// checkMovedRun checks a run at a new address without recording it.
//
// A member and its copy that start together have the same run number, so the first to be recorded
// makes the other appear rolled back, and peers could disagree on the order. A run at a new address
// is therefore recorded only once that address is registered, or this node has connected to it (see
// checkRun). Until then, the member can start and take precedence.
//
// This preserves rollback detection. detectRollback applies to every run, and no record is erased.
// A deferred run has the same status as a run that could not reach this node: neither side is
// verified, so they exchange no Raft messages. Any node that receives a vote or an acknowledgement
// from the run has thus persisted it first, and rejects a disk that predates it.
func (m *Manager) checkMovedRun(node metadata.NodeID, report runReport) (v cloneVerdict, rollback error) {
	rollback = m.peerRuns.check(node, report)
	if rollback == nil {
		return cloneVerdict{}, nil
	}

	// The recorded run can be a member that has just started, and that detectClone missed for lack of
	// a connection. The copy is rejected in either case, but a clone need not retire its disk.
	ctx, cancel := m.nodeCtx.Timeout(m.nodeCtx.Context, memberProbeTimeout)
	defer cancel()
	running, err := m.callHandshake(ctx, m.memberAddress(node), m.newHandshake())
	if err != nil {
		return cloneVerdict{}, rollback
	}

	if v = m.compareRuns(node, running, report.Incarnation, report.ID); v.Clone {
		return v, nil
	}
	return cloneVerdict{}, rollback
}

// CloneError rejects a process that runs on a copy of a running member's disk.
type CloneError struct {
	Node metadata.NodeID
	// Permanent means that the data directory must not be used again without an operator's consent.
	Permanent bool
}

func (e CloneError) Error() string {
	return fmt.Sprintf("node %d is already running with a copy of this data directory: to add a node, use "+
		"another node.id and an empty directory; to move the node, stop it before you copy its directory", e.Node)
}

// newCloneError returns the error for a verdict on this node's run. The rejection of a run that any
// peer has accepted is never permanent, so peers that disagree cannot lock out both processes.
func (m *Manager) newCloneError(v cloneVerdict) CloneError {
	return CloneError{Node: m.nodeCtx.ID, Permanent: v.OtherIsMember && !m.runAccepted.Load()}
}

// cloneCheckRPC requests a verdict on the caller's run. Unlike runCheckRPC, it never records the run,
// which would make the member's disk appear to be rolled back.
var cloneCheckRPC = rpc.Method[storage.Run, cloneVerdict]{Name: "clone-check", AllowUnverified: true}

// handleCloneCheck serves cloneCheckRPC.
func (m *Manager) handleCloneCheck(from metadata.NodeID, run storage.Run, reply func(cloneVerdict, error)) {
	if !m.nodeCtx.StartTask(func() { reply(m.detectClone(from, run.Incarnation, run.ID), nil) }) {
		reply(cloneVerdict{}, nodectx.ErrStopping)
	}
}

const (
	cloneCheckInterval = 2 * time.Second
	cloneCheckTimeout  = 5 * time.Second // covers connection setup and the peer's handshake
)

// watchForClone fails the node if it is a clone that still advertises the member's address. The
// member receives all responses to such a clone, so it never connects to a peer for the run check.
// It returns when a peer has accepted this run, or the node stops.
func (m *Manager) watchForClone(caller transport.DirectCaller) {
	for !m.runAccepted.Load() && !m.nodeCtx.Stopped() {
		if !slices.ContainsFunc(m.nodeCtx.Peers(), m.nodeCtx.Transport.Up) {
			m.failIfClone(caller)
		}
		m.nodeCtx.Sleep(cloneCheckInterval)
	}
}

// failIfClone requests a verdict from every known node, and fails this node if one of them is
// connected to the member.
func (m *Manager) failIfClone(caller transport.DirectCaller) {
	ctx, cancel := m.nodeCtx.Timeout(m.nodeCtx.Context, cloneCheckTimeout)
	defer cancel()

	run := m.nodeCtx.Identity().Run
	var calls []func()
	for _, address := range m.knownAddresses() {
		calls = append(calls, func() {
			verdict, err := cloneCheckRPC.CallWith(run, func(body []byte) ([]byte, error) {
				return caller.CallDirect(ctx, address, cloneCheckRPC.Name, body)
			})

			// Clone alone is insufficient, because a join address can lead the member to its clone.
			if err == nil && verdict.OtherIsMember {
				m.nodeCtx.FatalUnlessStopping(m.newCloneError(verdict))
			}
		})
	}
	actors.RunConcurrently(m.nodeCtx, calls...)
}

// knownAddresses returns the join addresses, and the configured and registered control addresses of
// the peers, except those that may lead to the original of a restored copy.
func (m *Manager) knownAddresses() []string {
	addresses := slices.Clone(m.Join)
	for _, id := range m.nodeCtx.ConfiguredPeers() {
		addresses = append(addresses, m.nodeCtx.InitialMembers[id].Control)
	}
	for id, node := range m.nodeCtx.Image().Nodes {
		if id != m.nodeCtx.ID {
			addresses = append(addresses, node.Control)
		}
	}

	slices.Sort(addresses)
	return slices.DeleteFunc(slices.Compact(addresses), m.mayLeadToOriginal)
}

package replica

import (
	"bytes"
	"slices"
	"sync/atomic"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// idleState lets the node exchange heartbeats for an idle replica without scheduling its actor.
// Received heartbeats are recorded, and replayed to Raft before the replica next ticks. A heartbeat
// therefore costs a few atomic operations instead of microseconds, and Raft behaves as if it had
// processed each message.
//
// Most of a node's replicas are usually idle. If every heartbeat entered a mailbox, 1,000 of them
// would cause about 5,000 activations per second. Stopping the heartbeats altogether would avoid
// that too, but would suspend failure detection and CheckQuorum (ADR 2).
//
// Instead, the design relies on the heartbeats of an idle Raft group being identical. The actor
// publishes the messages that it sends and expects (maybeEnterIdle). The node's ticker then sends a
// leader's heartbeats (AdvanceTicks), and its receiver recognizes and answers the expected messages
// (HandleIdleHeartbeat). Any other Raft message goes to the mailbox, as do the ticks once a
// heartbeat is overdue, and the actor then takes over again (exitIdle).
//
// These goroutines share the state without a lock. After it is published, only silentIntervals and
// the atomic flags of the peers change.
type idleState struct {
	isLeader        bool
	silentIntervals uint8 // intervals since all peers sent a heartbeat; owned by AdvanceTicks
	self            metadata.NodeID
	peers           []idlePeer      // members that are not absent
	outbound        []IdleHeartbeat // one per peer, followed by one per absent member

	// inline backs the slices for a three-replica Raft group. With thousands of replicas, cache
	// misses dominate heartbeat cost, so the data is contiguous.
	inline struct {
		peers    [2]idlePeer
		outbound [2]IdleHeartbeat
		wire     [80]byte
	}
}

// idlePeer tracks an idle replica's heartbeat exchange with one member.
type idlePeer struct {
	raft.IdleHeartbeat
	expectedWire      []byte      // In, encoded
	receivedRecently  atomic.Bool // since the last AdvanceTicks
	receivedWhileIdle atomic.Bool // since the replica became idle
}

// IdleHeartbeat is a heartbeat or heartbeat response sent on behalf of an idle replica.
type IdleHeartbeat struct {
	To      metadata.NodeID
	Message *raftpb.Message // read-only
	Wire    []byte          // Message, encoded
	Absent  bool            // no response is expected
}

// HandleIdleHeartbeat consumes m if the replica is idle and m is an expected heartbeat or heartbeat
// response. If ok is false, the caller must deliver m to the actor. The caller must send response
// if its Message is non-nil. An undecoded message must match byte for byte.
func (r *Ref) HandleIdleHeartbeat(m *transport.RaftMessage) (response IdleHeartbeat, ok bool) {
	idle := r.idle.Load()
	if idle == nil {
		return response, false
	}

	for k := range idle.peers {
		peer := &idle.peers[k]
		if !peer.matchesHeartbeat(m) {
			continue
		}

		peer.receivedWhileIdle.Store(true)
		peer.receivedRecently.Store(true)
		if !idle.isLeader {
			response = idle.outbound[k]
		}
		return response, true
	}
	return response, false
}

// matchesHeartbeat reports whether m is the message expected from this peer.
func (p *idlePeer) matchesHeartbeat(m *transport.RaftMessage) bool {
	if m.Message == nil {
		return bytes.Equal(m.Wire, p.expectedWire)
	}
	return p.Expects(m.Message)
}

// IsIdle reports whether the replica is idle. An idle replica always has a leader.
func (r *Ref) IsIdle() bool { return r.idle.Load() != nil }

// IsIdleAndFullyReplicated reports whether the replica is an idle leader whose members are all
// reachable and caught up. If so, GetStatus would report no lag.
func (r *Ref) IsIdleAndFullyReplicated() bool {
	i := r.idle.Load()
	return i != nil && i.isLeader && len(i.outbound) == len(i.peers)
}

// StayedIdle reports whether the replica has been continuously idle, and therefore unchanged, since
// the previous call. It is not safe for concurrent use.
func (r *Ref) StayedIdle() bool {
	i := r.idle.Load()
	stayedIdle := i != nil && i == r.lastIdle
	r.lastIdle = i
	return stayedIdle
}

// Between healthy nodes, the node health reports stand in for most heartbeats of idle partitions. The
// remaining heartbeats only detect the failure of a single replica. Both limits count heartbeat intervals.
const (
	// skippedIntervals is the silence after which an idle leader sends heartbeats until all peers respond.
	skippedIntervals = 3
	// maxSilentIntervals is the silence that an idle replica tolerates. Waking thousands of replicas for
	// one late frame would delay their own heartbeats, and wake their peers.
	maxSilentIntervals = 7
)

// AdvanceTicks accounts for one heartbeat interval. It returns the ticks to deliver to the actor
// and the read-only heartbeats to send for an idle leader. An idle replica that received all
// expected heartbeats needs no ticks, because heartbeats reset its timers. Neither does a replica
// that waits to start its election. It also expires the tail cache. It is not safe for concurrent
// use.
func (r *Ref) AdvanceTicks(ticks int) (due int, heartbeats []IdleHeartbeat) {
	if r.expiry.advance() {
		r.send(expireTail{})
	}

	idle := r.idle.Load()
	if idle == nil {
		if r.permit.state.Load() == permitWaiting {
			return 0, nil
		}
		isDelayed := r.advanceStartDelay(ticks)
		if isDelayed {
			return 0, nil
		}
		return ticks, nil
	}

	overdue := idle.endInterval(r.health)
	switch {
	case overdue && idle.isLeader && idle.silentIntervals < maxSilentIntervals:
		return ticks, nil
	case overdue:
		// Include the previous interval, which was skipped, so that a leader does not become idle again.
		return 2 * ticks, nil
	case !idle.isLeader || r.canSkipHeartbeats(idle):
		return 0, nil
	}
	return 0, idle.outbound
}

// canSkipHeartbeats reports whether all followers of an idle leader tolerate silence in this interval.
// A follower of the metadata Raft group may not know the leader's node yet.
func (r *Ref) canSkipHeartbeats(idle *idleState) bool {
	if idle.silentIntervals >= skippedIntervals || r.RaftGroup == metadata.MetaRaftGroup ||
		r.health.of(idle.self) != raft.PeerHealthy {
		return false
	}

	for k := range idle.outbound {
		heartbeat := &idle.outbound[k]
		health := r.health.of(heartbeat.To)
		isPresentAndHealthy := !heartbeat.Absent && health == raft.PeerHealthy
		if health != raft.PeerDown && !isPresentAndHealthy {
			return false
		}
	}
	return true
}

// endInterval starts the next heartbeat interval, and reports whether any peer's heartbeat is overdue.
func (i *idleState) endInterval(health HealthSource) (overdue bool) {
	silent := false
	for k := range i.peers {
		received := i.peers[k].receivedRecently.Swap(false)
		if !received {
			silent = true
			overdue = overdue || !i.toleratesSilence(health, i.outbound[k].To)
		}
	}

	if silent {
		i.silentIntervals = min(i.silentIntervals+1, maxSilentIntervals)
	} else {
		i.silentIntervals = 0
	}
	return overdue
}

// toleratesSilence reports whether the health of a peer's node can stand in for its heartbeat.
func (i *idleState) toleratesSilence(health HealthSource, node metadata.NodeID) bool {
	if i.silentIntervals == maxSilentIntervals || health.of(node) != raft.PeerHealthy {
		return false
	}
	return !i.isLeader || !health.hasJustReturned(node)
}

// maybeEnterIdle marks the replica idle if it has no pending work and has just sent (leader) or
// received (follower) a heartbeat.
func (a *Actor) maybeEnterIdle() {
	sawHeartbeat := a.sawHeartbeat
	a.sawHeartbeat = false

	if !sawHeartbeat || !a.canEnterIdle() {
		return
	}

	heartbeats := a.replica.IdleHeartbeats()
	if heartbeats == nil || !a.isPublishedISRCurrent(heartbeats) {
		return
	}

	if i := a.newIdleState(heartbeats); i != nil {
		a.ref.bytes.Store(a.handler.logBytes())
		a.idle = i
		a.ref.idle.Store(i)
	}
}

// newIdleState pre-encodes the heartbeats. It returns nil if a recipient's node is unknown.
func (a *Actor) newIdleState(heartbeats []raft.IdleHeartbeat) *idleState {
	idle := &idleState{isLeader: a.status.Role == raft.Leader, self: a.self}
	idle.peers = idle.inline.peers[:0]
	idle.outbound = idle.inline.outbound[:0]
	wire := heartbeatEncoder(idle.inline.wire[:0])

	var absent []IdleHeartbeat
	for _, b := range heartbeats {
		heartbeat := IdleHeartbeat{
			To:      a.nodeOf(b.Peer),
			Message: b.Out,
			Wire:    wire.encode(b.Out),
			Absent:  b.Absent(),
		}
		switch {
		case heartbeat.To == noNode:
			return nil
		case heartbeat.Absent:
			absent = append(absent, heartbeat)
		default:
			idle.outbound = append(idle.outbound, heartbeat)
			idle.peers = append(idle.peers, idlePeer{IdleHeartbeat: b, expectedWire: wire.encode(b.In)})

			// A follower becomes idle just after it has received a heartbeat. A leader has only
			// just sent its heartbeats, and the responses are still due.
			idle.peers[len(idle.peers)-1].receivedRecently.Store(!idle.isLeader)
		}
	}

	idle.outbound = append(idle.outbound, absent...)
	return idle
}

// isPublishedISRCurrent reports whether a leader's ISR and readable replicas match the members that
// are not absent. These sets are not recomputed while the replica is idle.
func (a *Actor) isPublishedISRCurrent(heartbeats []raft.IdleHeartbeat) bool {
	if a.status.Role != raft.Leader {
		return true
	}

	voters := a.replica.Members().GetVoters()
	readable := a.replica.ReadableFollowers()
	presentVoters := 1 // the leader
	presentPeers := 0
	for _, b := range heartbeats {
		if b.Absent() {
			continue
		}

		presentPeers++
		if !slices.Contains(readable, b.Peer) {
			return false
		}

		if slices.Contains(voters, uint64(b.Peer)) {
			presentVoters++
			if !slices.Contains(a.replica.CaughtUp(), b.Peer) {
				return false
			}
		}
	}

	// The ISR includes the caught-up voters, so its size excludes an absent member from both sets.
	isLeaderCaughtUp := slices.Contains(a.replica.CaughtUp(), a.ref.Replica)
	return isLeaderCaughtUp && len(a.replica.InSync()) == presentVoters && len(readable) == presentPeers
}

// heartbeatEncoder encodes messages consecutively into a buffer, allocating only when it is full.
type heartbeatEncoder []byte

// encode returns the wire encoding of m.
func (e *heartbeatEncoder) encode(m *raftpb.Message) []byte {
	b, err := proto.MarshalOptions{}.MarshalAppend(*e, m)
	if err != nil {
		panic(err) // unreachable: a heartbeat contains only integers
	}
	*e = b[len(b):]
	return b[:len(b):len(b)]
}

// canEnterIdle reports whether the actor has no tick-driven work and its published membership is
// current.
func (a *Actor) canEnterIdle() bool {
	switch {
	case a.fatalErr != nil, a.election.active, a.change.inProgress, len(a.pendingCheckpoints) > 0,
		len(a.handler.leadershipChecks().pending) > 0:
		return false
	case !a.isMembershipPublished(a.replica.Membership()):
		return false
	case a.status.Role != raft.Leader:
		return true
	}

	return a.change.version == 0 || !a.needsReconfiguration()
}

// serveStatusWhileIdle handles a batch that contains only GetStatus requests without leaving the
// idle state, and reports whether it did so. Becoming idle again would cost each member several
// mailbox batches.
func (a *Actor) serveStatusWhileIdle(messages []any) bool {
	isOtherMessage := func(m any) bool {
		_, isStatusRequest := m.(*GetStatus)
		return !isStatusRequest
	}
	if a.idle == nil || slices.ContainsFunc(messages, isOtherMessage) {
		return false
	}

	for _, m := range messages {
		a.stats.statusRequests = append(a.stats.statusRequests, m.(*GetStatus))
	}
	a.serveStatusRequests()
	return true
}

// exitIdle leaves the idle state and queues the recorded heartbeats for replay.
func (a *Actor) exitIdle() {
	if a.idle == nil {
		return
	}

	a.ref.idle.Store(nil)
	for k := range a.idle.peers {
		if b := &a.idle.peers[k]; b.receivedWhileIdle.Load() {
			a.deferredHeartbeats = append(a.deferredHeartbeats, b.In)
		}
	}
	a.idle = nil
}

// replayIdleHeartbeats delivers the heartbeats received while idle to Raft. It must run before the
// next tick.
func (a *Actor) replayIdleHeartbeats() error {
	for _, m := range a.deferredHeartbeats {
		isFromFormerLeader := m.GetType() == raftpb.MsgHeartbeat && storage.ReplicaID(m.GetFrom()) != a.status.Leader
		if m.GetTerm() != a.status.Term || isFromFormerLeader {
			// Skip messages from an old term or a failed leader, which a replay would reinstate.
			continue
		}

		if err := a.replica.Step(m); err != nil {
			return err
		}
	}

	a.deferredHeartbeats = nil
	return nil
}

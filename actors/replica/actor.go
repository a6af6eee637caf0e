package replica

import (
	"fmt"
	"sync/atomic"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/actors/groupcommit"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// Node provides the services that a replica actor needs from its host node. All methods are
// non-blocking and safe for concurrent use.
type Node interface {
	// Write submits an append to the group commit writer.
	Write(groupcommit.Write)
	// Send queues a Raft message for a peer. It returns false if the peer is known to be down.
	// Later delivery failures are reported with an Unreachable message.
	Send(to metadata.NodeID, m transport.RaftMessage) bool
	// RequestChunks requests part of a peer replica's log. Delivery is not guaranteed.
	RequestChunks(to metadata.NodeID, p *raft.ChunkRequest)
	// Flush signals that all messages of the current mailbox batch have been queued.
	Flush()
	// RefreshMembers requests the target membership as of some time after the call. The response is
	// a MembersChanged message with the same term. It may be slow, and the caller must not repeat
	// the request in the meantime.
	RefreshMembers(r *Ref, term uint64)
	// OnViewChanged is called after a new view is published.
	OnViewChanged(*View)
	// OnSnapshotRestored is called after the replica has received a snapshot and its complete log.
	OnSnapshotRestored(s storage.RaftGroupID, r storage.ReplicaID, index uint64)
	// Quarantine reports that the replica has permanently failed because of an invariant violation
	// or unreadable data.
	Quarantine(s storage.RaftGroupID, r storage.ReplicaID, cause error)
}

// Members lists the replicas of a Raft group in preference order. The preferred leader is first,
// and replicas being removed are last.
type Members []Member

// Member describes one replica of a Raft group.
type Member struct {
	Replica    storage.ReplicaID
	Node       metadata.NodeID
	Role       metadata.Role
	Pending    bool // not yet observed in Role in the Raft configuration
	Leaving    bool
	Reinstated bool // an earlier removal was canceled; set only while Pending
	Lost       bool // never votes again; set only while Leaving
}

// MembersOf returns the members of a partition, including replicas being removed.
func MembersOf(p *metadata.Partition) Members {
	members := make(Members, 0, len(p.Replicas)+len(p.Leaving))
	for _, r := range p.Replicas {
		members = append(members, Member{
			Replica:    r.ID,
			Node:       r.Node,
			Role:       r.Role,
			Pending:    r.Pending,
			Reinstated: r.Reinstated,
		})
	}

	for _, r := range p.Leaving {
		members = append(members, Member{
			Replica: r.ID,
			Node:    r.Node,
			Role:    r.Role,
			Pending: r.Pending,
			Leaving: true,
			Lost:    r.Lost,
		})
	}
	return members
}

// requestHandler converts requests to log entries and apply results to responses. Partitions and
// the metadata Raft group each have an implementation. Only the actor may call it.
type requestHandler interface {
	// onRestored is called after the state machine is restored to index applied, from a checkpoint
	// or from a leader snapshot that replaces all earlier state.
	onRestored(applied uint64)
	// onBecomeLeader initializes the staged state from the entire log at the start of a term.
	onBecomeLeader(term uint64)
	// enqueueRequest accepts a request. It returns false if the message type is unknown.
	enqueueRequest(m any) bool
	// buildEntries returns the log entries, if any, for requests enqueued since the previous call.
	buildEntries() [][]byte
	// onProposed reports the first index and term assigned to the last buildEntries result.
	onProposed(first, term uint64)
	// recycleBuffers returns entry buffers for reuse after Raft has copied them.
	recycleBuffers(entries [][]byte)
	// leadershipChecks returns the responses that await leadership confirmation.
	leadershipChecks() *leadershipChecks
	// onProposalDropped reports that Raft rejected the last buildEntries result.
	onProposalDropped()
	// onApplied delivers a committed entry and its state machine result. mayBeRead is false on a
	// follower without consumers.
	onApplied(e raft.Applied, mayBeRead bool)
	// sendResponses completes the applied requests. It is called after the view is published, so
	// that clients can read their acknowledged writes.
	sendResponses()
	// failPending fails all pending requests, proposed or not, after leadership is lost.
	failPending(cause *protocol.Error)
	// onStopped releases node-wide resources when the actor stops.
	onStopped()
	// isMembershipStale reports whether the state machine knows that the given version of the
	// target membership is not current.
	isMembershipStale(version uint64) bool
	// logBytes returns the approximate size of the retained entries.
	logBytes() int64
	// logBytesAfter returns the approximate size of the retained entries after index. logStart is
	// the index that precedes the Raft log.
	logBytesAfter(index, logStart uint64) int64
	// fillView copies state machine state into v. first is the first readable entry index.
	fillView(v *View, first uint64)
	// expireTail evicts old cached records, and removes them from the unpublished view v.
	expireTail(v *View)
	// fillStatus sets the handler-specific status fields.
	fillStatus(*Status)
}

// Actor drives one raft.Replica: it delivers messages, executes effects and publishes views. Only
// the actor's mailbox may call its methods.
type Actor struct {
	node    Node
	ref     *Ref
	self    metadata.NodeID
	members Members // also published in ref
	// unknownReplicas maps message senders that are missing from the local, possibly stale,
	// metadata to their nodes.
	unknownReplicas map[storage.ReplicaID]metadata.NodeID
	change          membershipChange
	freshness       membershipFreshness

	replica   *raft.Replica
	handler   requestHandler
	timings   *latencyTracker
	stats     replicaStats
	traces    *entryTracer
	throttle  Throttle // may be nil
	download  downloadShare
	cacheLoan cacheLoan
	unwritten *unwrittenStore // nil for the metadata
	fatalErr  error

	links          Links
	backlogPermits []backlogPermit // at most one per follower

	announcedISR func(storage.RaftGroupID) (inSync, caughtUp []storage.ReplicaID) // see Options
	isDiskFull   func(metadata.NodeID) bool                                       // see Options
	now          func() int64                                                     // see Options.Now; may be nil
	rackOf       func(metadata.NodeID) string                                     // see Options

	cachedNotLeader *protocol.Error // see notLeaderError
	cachedLeader    storage.ReplicaID

	status             raft.Status // as of the end of the last mailbox batch
	nextView           View        // most recently built view; published only if changed
	election           fastElection
	progress           applyProgress
	ticks              uint64
	draining           bool // the node is draining, so fast elections are disabled
	pendingCheckpoints []*Checkpoint
	reads              pendingReads

	elections      *ElectionLimiter
	permitTick     uint64      // value of ticks when the election permit was acquired
	hasCoordinator bool        // see Options
	owesFirstEntry atomic.Bool // see updateOwesFirstEntry
	firstEntryTick uint64      // value of ticks when the wait for the leader's first entry began

	idle               *idleState        // also published in ref; nil while active
	sawHeartbeat       bool              // this batch sent or received a heartbeat
	deferredHeartbeats []*raftpb.Message // received while idle and not yet passed to Raft
}

// Ref returns the replica's handle.
func (a *Actor) Ref() *Ref { return a.ref }

// Name returns the actor name, which is unique on the node.
func (a *Actor) Name() string { return fmt.Sprintf("replica-%d", a.ref.Replica) }

// HandleBatch implements actors.Actor. It processes one mailbox batch.
func (a *Actor) HandleBatch(messages []any) {
	messages = a.handleTailExpiry(messages)
	if a.serveStatusWhileIdle(messages) {
		return
	}

	a.timings.beginBatch()

	// Leave the idle state before a message can change the term or role. Until then, the node sends
	// heartbeats and responses that were encoded from the old state.
	a.exitIdle()

	if a.fatalErr == nil {
		messages = a.dispatchBatch(messages)
	}
	if a.fatalErr != nil {
		a.rejectMessages(messages)
		a.serveStatusRequests()
		return
	}

	a.finishBatch()
	if a.fatalErr == nil {
		a.updateOwesFirstEntry()
		a.updatePermit()
	}

	a.ref.transferring.Store(a.replica.IsTransferring())
	a.updateStalled()
	a.maybeEnterIdle()

	a.node.Flush()
	a.publishStatusIfDue()
	a.serveStatusRequests()
}

func (a *Actor) handleMessage(message any) error {
	switch m := message.(type) {
	case *Step:
		return a.step(m)
	case *writeDurable:
		kind, submittedAt := a.timings.onWriteDurable()
		a.stats.onWriteDurable(kind, submittedAt, a.timings.batchStart)
		a.traces.onWriteDurable()
		return a.replica.Written()
	case *Unreachable:
		a.replica.ReportUnreachable(m.To)
	case *sendPermitGranted:
		a.onSendPermitGranted(m.permit)
	case *ChunkReceived:
		return a.replica.ReceiveChunk(m.Chunk)
	case *PinLog, *RetainLog, *TermLearned, *DiscardEntries:
		a.handleTrimMessage(m)
	case *CorruptionDetected:
		return m.Cause
	case *NodeDown:
		a.onNodeDown(m.Node)
	case *TransferLeadership:
		a.transferLeadership(m.To)
	case *Resign:
		a.resignIfStalled()
	case *Checkpoint:
		return a.startCheckpoint(m)
	case *ReadIndex:
		a.reads.add(m)
		a.replica.ReadIndex(m.ID)
	case *SetDraining:
		a.draining = m.On
	case *GetStatus:
		a.stats.statusRequests = append(a.stats.statusRequests, m)
	case *startMessage:
		a.startFastElection(noNode)
	case *permitGranted:
		a.onPermitGranted()
	case *MembersChanged:
		a.onMembersChanged(m)
	default:
		if !a.handler.enqueueRequest(message) {
			panic("replica: unknown message")
		}
	}
	return nil
}

// handleTrimMessage handles the messages that delay or permit the deletion of entries.
func (a *Actor) handleTrimMessage(message any) {
	switch m := message.(type) {
	case *PinLog:
		a.replica.RenewLogPin(m.To, m.Next)
	case *RetainLog:
		a.replica.RetainLog(m.On)
	case *TermLearned:
		a.replica.LearnTerm(m.Position)
	case *DiscardEntries:
		a.replica.DiscardThrough(m.Index)
	}
}

// step passes a peer's message to Raft.
func (a *Actor) step(m *Step) error {
	a.stats.onMessageReceived(m.Message, a.status.Applied, a.timings.batchStart)
	a.traces.onMessageReceived(m)
	a.recordUnknownSender(m)
	a.observeElectionMessage(m.Message)
	a.sawHeartbeat = a.sawHeartbeat || m.Message.GetType() == raftpb.MsgHeartbeat

	return a.replica.Step(m.Message)
}

// finishBatch executes pending Raft effects, publishes the view and proposes queued requests.
func (a *Actor) finishBatch() {
	// Ready must precede staging, because the batch's messages may have changed the role or the log. Offsets
	// and entry indexes would otherwise be assigned from a stale log end.
	if !a.processReady() {
		return
	}

	// Publish before staging, too. A Barrier or duplicate batch that is already committed completes during
	// staging, and its sender expects the view to contain the records.
	a.publishAndRespond()

	switch {
	case a.status.Role != raft.Leader:
		a.handler.failPending(a.notLeaderError())
	case a.status.Transferee != 0:
		// During a leadership transfer, requests stay queued until its outcome is known.
	default:
		hadWork := a.proposePending()
		if hadWork && a.fatalErr == nil {
			a.publishAndRespond()
		}
	}

	if a.fatalErr == nil {
		a.maybeCompleteCheckpoints()
	}
}

// publishAndRespond publishes the applied state before completing the requests that wait for it.
func (a *Actor) publishAndRespond() {
	a.publishView()
	a.handler.sendResponses()
}

// processReady executes pending Raft effects. On error it quarantines the replica and returns
// false.
func (a *Actor) processReady() bool {
	_, _, downloading := a.replica.DownloadProgress()
	a.replica.SetDownloadWindow(a.download.update(downloading))

	// Ready can read the entries that have just become durable.
	a.ref.committed.Store(a.replica.CommittedOnDisk())
	fx, err := a.replica.Ready()
	a.ref.committed.Store(a.replica.CommittedOnDisk())

	a.executeEffects(fx)
	if err != nil {
		a.quarantine(err)
		return false
	}

	a.updateBacklogPermits(fx.Backlogs)
	return true
}

func (a *Actor) executeEffects(fx raft.Effects) {
	for _, m := range fx.Messages {
		a.sendRaftMessage(m)
	}

	for _, p := range fx.ChunkRequests {
		if node := a.nodeOf(p.To); node != noNode {
			a.node.RequestChunks(node, p)
		}
	}

	for _, w := range fx.Writes {
		kind := a.stats.onWriteSubmitted(&w)
		a.timings.onWriteSubmitted(w.State.Last.Index, kind)
		a.node.Write(groupcommit.Write{
			Append:     w,
			Times:      a.traces.timingForWrite(&w),
			Done:       func() { a.ref.send(writeDurableMessage) },
			OnRejected: func(err error) { a.ref.send(&CorruptionDetected{Cause: err}) },
		})
	}

	// Handle a loss of leadership before the applied entries. Pending requests are matched by index or offset
	// alone, so they would otherwise be acknowledged by a new leader's entries that replaced theirs.
	before := a.status
	a.status = a.replica.Status()
	if a.status.Term != before.Term || a.status.Role != before.Role {
		a.onRoleOrTermChange(before)
	}

	// The applied entries follow the snapshot. In the other order, onRestored would move the handler's
	// applied index back and hide them from readers.
	if fx.Restored != 0 {
		a.handler.onRestored(fx.Restored)
		a.node.OnSnapshotRestored(a.ref.RaftGroup, a.ref.Replica, fx.Restored)
	}
	for _, e := range fx.Applied {
		a.handler.onApplied(e, !a.replica.IsCold())
	}

	a.reads.complete(fx.Reads)
	if fx.Confirmed != 0 {
		a.handler.leadershipChecks().completeThrough(fx.Confirmed)
	}

	a.stats.onApplied(len(fx.Applied), a.replica.Members())
	if n := len(fx.Applied); n > 0 {
		a.timings.onApplied(fx.Applied[n-1].Index)
		a.traces.onApplied(fx.Applied[n-1].Index, a.timings.batchStart)
	}
}

// onRoleOrTermChange handles a role or term change. It runs before any request is staged in the new
// term.
func (a *Actor) onRoleOrTermChange(before raft.Status) {
	a.stats.onRoleChange(before, a.status, a.timings.batchStart)
	a.traces.onRoleOrTermChange(before, a.status)

	if before.Role == raft.Leader {
		a.timings.onLeadershipLost()
		a.handler.failPending(a.notLeaderError())
	}

	if a.status.Role == raft.Leader {
		a.ref.confirmed.Store(true)
		a.handler.onBecomeLeader(a.status.Term)

		// Without its predecessor's sets, a new leader would count every responsive voter as caught
		// up for up to a heartbeat. can-restart could then approve stopping the only other complete
		// replica.
		if a.announcedISR != nil {
			a.replica.InheritISR(a.announcedISR(a.ref.RaftGroup))
		}
		a.replica.ClassifyMembers()
	}

	if before.Leader != 0 && a.status.Leader == 0 {
		a.onLeaderLost()
	}
}

func (a *Actor) sendRaftMessage(m *raftpb.Message) {
	a.chargeThrottle(m)
	a.stats.onMessageSent(m)
	if !a.ref.IsConfirmed() && confirmsLog(m) {
		a.ref.confirmed.Store(true)
	}

	to := storage.ReplicaID(m.GetTo())
	node := a.nodeOf(to)
	if node == noNode {
		a.replica.ReportUnreachable(to)
		return
	}

	queued := a.node.Send(node, transport.RaftMessage{
		RaftGroup: a.ref.RaftGroup,
		Message:   m,
		Traces:    a.traces.tracesForMessage(m),
		Backlog:   carriedBytes(m) > 0 && a.holdsPermitFor(to),
	})
	if !queued {
		a.replica.ReportUnreachable(to)
	}
}

// confirmsLog reports whether m accepts a heartbeat or an append, which a replica that has lost committed
// entries does not. The response to a deposed leader has no index.
func confirmsLog(m *raftpb.Message) bool {
	acceptsAppend := m.GetType() == raftpb.MsgAppResp && !m.GetReject() && m.GetIndex() > 0
	return m.GetType() == raftpb.MsgHeartbeatResp || acceptsAppend
}

// proposePending proposes the queued requests and starts any required leadership check. It returns
// false if no work was pending.
func (a *Actor) proposePending() bool {
	// Staging adds leadership checks, so it precedes the test for a new round.
	data := a.handler.buildEntries()
	checks := a.handler.leadershipChecks()
	confirmRequested := checks.needsRound()
	if confirmRequested {
		// Assign the round before Ready, in which a single voter already confirms it.
		checks.assignRound(a.replica.ConfirmLeadership())
		a.processReady()
	}

	if len(data) == 0 || a.fatalErr != nil {
		a.traces.staged = nil
		return confirmRequested
	}

	first, ok := a.replica.Propose(data...)
	if !ok {
		a.handler.onProposalDropped()
		a.traces.staged = nil
		return true
	}

	// Register the proposal before Ready. If Ready fails, quarantine must find the requests to fail them.
	a.handler.onProposed(first, a.status.Term)
	a.traces.onProposed(first, a.status.Term, data)
	a.processReady()

	a.stats.entryTimes.recordAppend(first, a.timings.batchStart)
	a.timings.onProposed(first+uint64(len(data))-1, data)
	a.handler.recycleBuffers(data)
	return true
}

// notLeaderError returns the NOT_LEADER_OR_FOLLOWER error for the current leader. It is cached
// because followers need it in every mailbox batch.
func (a *Actor) notLeaderError() *protocol.Error {
	if a.cachedNotLeader == nil || a.cachedLeader != a.status.Leader {
		a.cachedNotLeader = notLeader(a.status.Leader)
		a.cachedLeader = a.status.Leader
	}
	return a.cachedNotLeader
}

// quarantine permanently disables the replica. Afterwards it rejects all requests and never votes
// or acknowledges entries.
func (a *Actor) quarantine(err error) {
	a.fatalErr = err
	a.ref.confirmed.Store(false)
	a.owesFirstEntry.Store(false)
	a.elections.release(a.ref)
	a.releaseBacklogPermits()
	a.returnMemory()
	a.announceStepDown()
	a.updateStalled()

	view := *a.ref.View()
	view.Role = Candidate
	view.Leader = 0
	view.InSync = nil
	view.CaughtUp = nil
	view.DropTail() // the node separately blocks reads from the store
	a.ref.publish(&view)
	a.node.OnViewChanged(&view)

	a.handler.failPending(errQuarantined(err))
	a.releaseCheckpointWaiters()
	a.publishStatus()
	a.node.Quarantine(a.ref.RaftGroup, a.ref.Replica, err)
}

// returnMemory returns the node's shared memory after the last call of Ready.
func (a *Actor) returnMemory() {
	a.replica.DropCache()
	if a.unwritten != nil {
		a.unwritten.returnLoan()
	}
}

func (a *Actor) rejectMessages(messages []any) {
	for _, m := range messages {
		switch m := m.(type) {
		case *Checkpoint:
			m.Done()
		case *GetStatus:
			a.stats.statusRequests = append(a.stats.statusRequests, m)
		case *DescribeProducers:
			m.reject(errQuarantined(a.fatalErr)) // the producer state may be corrupt
		default:
			a.handler.enqueueRequest(m) // ignores the messages that expect no response
		}
	}

	a.handler.failPending(errQuarantined(a.fatalErr))
}

// Stopped implements actors.Actor: it fails all pending requests.
func (a *Actor) Stopped() {
	a.exitIdle()
	a.handler.failPending(notLeader(0))
	a.releaseCheckpointWaiters()

	a.elections.release(a.ref)
	a.releaseBacklogPermits()
	a.download.update(false)
	a.returnMemory()
	a.announceStepDown()
	a.handler.onStopped()

	a.ref.FinalCounters.Store(a.buildStatus().Counts)

	// No further view is published, so wake the waiting fetches to fail or be redirected.
	a.ref.NotifyWatchers()
}

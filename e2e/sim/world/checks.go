package world

import (
	"math"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
)

// invariantState records the committed entries, published views and allocated IDs that the
// invariant checks compare against.
type invariantState struct {
	RaftGroups map[storage.RaftGroupID]*groupHistory
	replicas   map[storage.ReplicaID]replicaOwner // every replica ID ever allocated
	// lostState maps each replica that lost durable state to the cause.
	lostState   map[storage.ReplicaID]string
	ClusterID   string
	LatestImage *metadata.Image // newest metadata image observed
	votes       map[voteKey]uint64
	// imageIndexes holds the highest image index that each metadata replica has published.
	imageIndexes map[storage.ReplicaID]uint64
	// minRequestedVoters is the smallest voter count of any reassignment request.
	minRequestedVoters int
}

// voteKey identifies a replica's vote in a term.
type voteKey struct {
	raftGroup storage.RaftGroupID
	replica   storage.ReplicaID
	term      uint64
}

// replicaOwner is the Raft group and node for which a replica ID was allocated.
type replicaOwner struct {
	raftGroup storage.RaftGroupID
	node      metadata.NodeID
}

// groupHistory is the observed history of a Raft group.
type groupHistory struct {
	topic      metadata.TopicID
	members    map[storage.ReplicaID]metadata.NodeID
	memberIDs  []storage.ReplicaID // sorted keys of members
	LogStart   int64               // highest log start offset published by a leader
	digests    []entryDigest       // committed entries by index; zero if not observed
	leaders    map[uint64]storage.ReplicaID
	lastLeader termLeader // most recently checked leader
	// confsByEpoch holds the current and previous configuration of each epoch's leader.
	confsByEpoch map[int32][2]*raftpb.ConfState
	Epochs       []epochWatermarks // sorted by epoch
	moves        moveHistory
}

// termLeader identifies the leader of a term.
type termLeader struct {
	term    uint64
	replica storage.ReplicaID
}

// epochWatermarks holds the initial and maximum high watermark and last stable offset of a leader
// epoch.
type epochWatermarks struct {
	epoch                               int32
	initialHighWatermark, HighWatermark int64
	initialLastStable, lastStable       int64
}

func newInvariantState() *invariantState {
	return &invariantState{
		RaftGroups:  make(map[storage.RaftGroupID]*groupHistory),
		replicas:    make(map[storage.ReplicaID]replicaOwner),
		lostState:   make(map[storage.ReplicaID]string),
		LatestImage: &metadata.Image{},
		votes:       make(map[voteKey]uint64),

		imageIndexes:       make(map[storage.ReplicaID]uint64),
		minRequestedVoters: math.MaxInt,
	}
}

func (i *invariantState) RaftGroup(s storage.RaftGroupID) *groupHistory {
	history := i.RaftGroups[s]
	if history == nil {
		history = &groupHistory{
			members:      make(map[storage.ReplicaID]metadata.NodeID),
			leaders:      make(map[uint64]storage.ReplicaID),
			confsByEpoch: make(map[int32][2]*raftpb.ConfState),
		}
		i.RaftGroups[s] = history
	}
	return history
}

// addMember records the node that hosts a replica.
func (h *groupHistory) addMember(r storage.ReplicaID, on metadata.NodeID) {
	if at, known := slices.BinarySearch(h.memberIDs, r); !known {
		h.memberIDs = slices.Insert(h.memberIDs, at, r)
	}
	h.members[r] = on
}

// checkOutgoingMessage checks the invariants for a Raft message that p sends.
func (w *World) checkOutgoingMessage(p *Process, m transport.RaftMessage) {
	from := storage.ReplicaID(m.Message.GetFrom())
	switch m.Message.GetType() {
	case raftpb.MsgApp, raftpb.MsgHeartbeat, raftpb.MsgSnap:
		w.checkSingleLeader(m.RaftGroup, m.Message.GetTerm(), from)
	case raftpb.MsgVote:
		// Otherwise the candidate could restart with a shorter log and reuse the votes in the same
		// term.
		w.checkLogDurable(p, m, "requests votes")
	case raftpb.MsgVoteResp:
		if !m.Message.GetReject() {
			w.checkNoStateLoss(m.RaftGroup, from, "votes")
			w.checkVoteDurable(p, m)
		}
	case raftpb.MsgAppResp:
		if !m.Message.GetReject() {
			w.checkNoStateLoss(m.RaftGroup, from, "acknowledges")
			w.checkLogDurable(p, m, "acknowledges")
		}
	}
}

// checkLogDurable verifies that the term and index in a message are durable on the sender.
func (w *World) checkLogDurable(p *Process, m transport.RaftMessage, action string) {
	s, ok := p.Machine.Disk.Store.State(memory.Durable, storage.ReplicaID(m.Message.GetFrom()))
	term := m.Message.GetTerm()
	isDurable := s.Term > term || (s.Term == term && s.Last.Index >= m.Message.GetIndex())
	if !ok || !isDurable {
		w.ReportViolation(DurableBeforeAck,
			"replica %d of Raft group %d %s in term %d at index %d, but its durable state has "+
				"term %d and last index %d",
			m.Message.GetFrom(), m.RaftGroup, action, term, m.Message.GetIndex(), s.Term, s.Last.Index)
	}
}

// checkVoteDurable verifies that a granted vote is durable and unique in its term.
func (w *World) checkVoteDurable(p *Process, m transport.RaftMessage) {
	term := m.Message.GetTerm()
	from, to := storage.ReplicaID(m.Message.GetFrom()), m.Message.GetTo()
	w.checkSingleVote(m.RaftGroup, term, from, to)

	s, ok := p.Machine.Disk.Store.State(memory.Durable, from)
	isDurable := s.Term > term || (s.Term == term && s.Vote == to)
	if !ok || !isDurable {
		w.ReportViolation(DurableBeforeAck,
			"replica %d of Raft group %d voted for %d in term %d, but its durable state has term %d and vote %d",
			from, m.RaftGroup, to, term, s.Term, s.Vote)
	}
}

// hashReceivedMessage adds a delivered Raft message to the run hash.
func (w *World) hashReceivedMessage(_ *Process, m transport.RaftMessage) {
	w.HashUint64(uint64(m.RaftGroup)<<32 | uint64(m.Message.GetType()))
	w.HashUint64(m.Message.GetTo() ^ m.Message.GetFrom()<<20)
	w.HashUint64(m.Message.GetTerm()<<32 | m.Message.GetIndex())
	w.HashUint64(m.Message.GetCommit()<<16 | uint64(len(m.Message.GetEntries())))
}

func (w *World) checkSingleLeader(s storage.RaftGroupID, term uint64, r storage.ReplicaID) {
	history := w.Checks.RaftGroup(s)
	leader := termLeader{term: term, replica: r}
	if history.lastLeader == leader {
		return // fast path for repeated heartbeats
	}

	if other, ok := history.leaders[term]; ok && other != r {
		w.ReportViolation(OneLeader, "replicas %d and %d are both leaders of Raft group %d in term %d",
			other, r, s, term)
	}
	history.leaders[term] = r
	history.lastLeader = leader
}

// checkSingleVote verifies that a replica votes for at most one candidate per term.
func (w *World) checkSingleVote(s storage.RaftGroupID, term uint64, r storage.ReplicaID, to uint64) {
	key := voteKey{raftGroup: s, replica: r, term: term}
	if before, ok := w.Checks.votes[key]; ok && before != to {
		w.ReportViolation(OneLeader, "replica %d of Raft group %d voted for %d in term %d after voting for %d",
			r, s, to, term, before)
	}
	w.Checks.votes[key] = to
}

// checkNoStateLoss reports a violation if a replica acts after losing durable state.
func (w *World) checkNoStateLoss(s storage.RaftGroupID, r storage.ReplicaID, action string) {
	if reason := w.Checks.lostState[r]; reason != "" {
		w.ReportViolation(NoVoteAfterStateLoss, "replica %d of Raft group %d %s after losing state: %s",
			r, s, action, reason)
	}
}

// observedReplica is the last checked state of a replica actor.
type observedReplica struct {
	ref      *replica.Ref
	view     *replica.View
	previous *replica.View // predecessor of view
	applied  uint64
}

// checkAfterBatch checks any view that a replica actor published during a mailbox batch.
func (w *World) checkAfterBatch(m *mailbox) {
	a, ok := m.actor.(*replica.Actor)
	if !ok {
		return
	}
	if m.observed.ref == nil {
		m.observed.ref = a.Ref()
	}

	w.checkCommittedOnDisk(m.process, m.observed.ref)

	v := m.observed.ref.View()
	if v == m.observed.view {
		return
	}

	before := m.observed.view
	m.observed.view = v
	m.observed.previous = before
	w.HashUint64(uint64(v.Epoch)<<32 | uint64(v.HighWatermark))

	w.checkView(m.process, v, before)
	w.checkRemoteLog(m.process, v)
	w.checkCommittedEntries(m, v)
	if v.RaftGroup == metadata.MetaRaftGroup {
		w.checkImage(m.process)
		w.checkImageNotReverted(m.process, v.Replica)
	}
}

// checkImageNotReverted verifies that the image of the node that hosts metadata replica r is not
// older than in an earlier run. The image is empty until the log is replayed.
func (w *World) checkImageNotReverted(p *Process, r storage.ReplicaID) {
	if p.image == nil || p.image.Index == 0 || w.Checks.lostState[r] != "" {
		return
	}

	if highest := w.Checks.imageIndexes[r]; p.image.Index < highest {
		w.ReportViolation(MonotonicMetadata, "%s uses the metadata at index %d, but had applied index %d",
			p.Name(), p.image.Index, highest)
	}
	w.Checks.imageIndexes[r] = p.image.Index
}

// checkView verifies a new view against previously published views.
func (w *World) checkView(p *Process, v, before *replica.View) {
	history := w.Checks.RaftGroup(v.RaftGroup)
	if before != nil &&
		(v.HighWatermark < before.HighWatermark || v.LastStable < before.LastStable || v.LogStart < before.LogStart) {
		w.ReportViolation(MonotonicOffsets,
			"%s: Raft group %d regressed to offsets %d-%d (last stable %d) from %d-%d (last stable %d)",
			p.Name(), v.RaftGroup,
			v.LogStart, v.HighWatermark, v.LastStable, before.LogStart, before.HighWatermark, before.LastStable)
	}

	// A replica that has sent messages as the leader counts even before it publishes that role. See
	// recordLeaderConf.
	if v.Role == replica.Leader || history.leaders[uint64(v.Epoch)] == v.Replica {
		history.recordLeaderConf(v, before)
		w.checkVoterChange(v, before)
	}

	if v.Role != replica.Leader {
		return
	}
	justElected := before == nil || before.Role != replica.Leader || before.Epoch != v.Epoch
	if justElected {
		w.RecordEvent(p, "leader of Raft group %d in epoch %d, high watermark %d",
			v.RaftGroup, v.Epoch, v.HighWatermark)
	}

	if v.LogStart > history.LogStart {
		w.Observer.OnLogTrimmed(p, v, history.LogStart)
		history.LogStart = v.LogStart
	}

	w.checkSingleLeader(v.RaftGroup, uint64(v.Epoch), v.Replica)
	history.checkEpochWatermarks(w, p, v)
}

// checkEpochWatermarks verifies that a leader's initial watermarks are at least the maximum
// watermarks of the preceding epoch.
func (h *groupHistory) checkEpochWatermarks(w *World, p *Process, v *replica.View) {
	// A deposed leader can still publish views after its successor, so the epoch is not always the
	// last one.
	at := len(h.Epochs)
	for at > 0 && h.Epochs[at-1].epoch >= v.Epoch {
		at--
	}
	if at == len(h.Epochs) || h.Epochs[at].epoch != v.Epoch {
		h.Epochs = append(h.Epochs, epochWatermarks{})
		copy(h.Epochs[at+1:], h.Epochs[at:])
		h.Epochs[at] = epochWatermarks{
			epoch:                v.Epoch,
			initialHighWatermark: v.HighWatermark,
			HighWatermark:        v.HighWatermark,
			initialLastStable:    v.LastStable,
			lastStable:           v.LastStable,
		}
	}

	h.Epochs[at].HighWatermark = max(h.Epochs[at].HighWatermark, v.HighWatermark)
	h.Epochs[at].lastStable = max(h.Epochs[at].lastStable, v.LastStable)

	if at > 0 && h.Epochs[at-1].lastStable > h.Epochs[at].initialLastStable {
		w.ReportViolation(MonotonicOffsets,
			"%s became leader of Raft group %d in epoch %d with last stable offset %d, but epoch %d reached %d",
			p.Name(), v.RaftGroup, v.Epoch,
			h.Epochs[at].initialLastStable, h.Epochs[at-1].epoch, h.Epochs[at-1].lastStable)
	}
	if at > 0 && h.Epochs[at-1].HighWatermark > h.Epochs[at].initialHighWatermark {
		w.ReportViolation(MonotonicOffsets,
			"%s became leader of Raft group %d in epoch %d with high watermark %d, but epoch %d reached %d",
			p.Name(), v.RaftGroup, v.Epoch,
			h.Epochs[at].initialHighWatermark, h.Epochs[at-1].epoch, h.Epochs[at-1].HighWatermark)
	}

	// Conversely, a deposed leader must not advance beyond the point at which its successor
	// started.
	if at+1 < len(h.Epochs) && v.HighWatermark > h.Epochs[at+1].initialHighWatermark {
		w.ReportViolation(MonotonicOffsets,
			"%s published high watermark %d for Raft group %d in epoch %d, but epoch %d started at %d",
			p.Name(), v.HighWatermark, v.RaftGroup, v.Epoch,
			h.Epochs[at+1].epoch, h.Epochs[at+1].initialHighWatermark)
	}
}

// checkCommittedEntries verifies that newly committed entries are durable and identical across
// replicas.
func (w *World) checkCommittedEntries(m *mailbox, v *replica.View) {
	last := v.Applied()
	if v.RaftGroup == metadata.MetaRaftGroup {
		last = uint64(v.HighWatermark)
	}
	store := m.process.Machine.Disk.Store
	first := m.observed.applied + 1
	if m.observed.applied == 0 {
		if s, ok := store.State(memory.Live, v.Replica); ok {
			first = s.Start.Index + 1
		}
	}

	history := w.Checks.RaftGroup(v.RaftGroup)
	for i := first; i <= last; i++ {
		entry, ok := w.appliedEntry(store, v, i)
		if !ok {
			continue // compacted or covered by a snapshot
		}

		switch known := history.digestAt(i); {
		case *known == (entryDigest{}):
			*known = digestOf(entry)
			w.HashUint64(entry.Term<<32 | uint64(entry.CRC))
			w.checkDurableOnQuorum(v, m.observed.previous, i, entry)
			if raftpb.EntryType(entry.Type) == raftpb.EntryNormal {
				w.Observer.OnCommit(m.process, v.RaftGroup, entry.Data)
			}
		case *known != digestOf(entry):
			w.ReportViolation(IdenticalReplicas,
				"committed entry %d of Raft group %d differs in term or content: term %d on replica "+
					"%d, term %d on another replica", i, v.RaftGroup, entry.Term, v.Replica, known.term)
		}
	}

	m.observed.applied = max(m.observed.applied, last)
}

// checkImage checks the invariants for a node's metadata image if it has changed.
func (w *World) checkImage(p *Process) {
	if p.Node == nil {
		return
	}

	image := p.Node.Image()
	if image == p.image {
		return
	}
	p.image = image

	if image.ClusterID != "" {
		if w.Checks.ClusterID == "" {
			w.Checks.ClusterID = image.ClusterID
		}
		if image.ClusterID != w.Checks.ClusterID {
			w.ReportViolation(OneCluster, "%s has cluster ID %s, want %s",
				p.Name(), image.ClusterID, w.Checks.ClusterID)
		}
	}

	newest := image.Index > w.Checks.LatestImage.Index
	if newest {
		w.Checks.LatestImage = image
	}

	for _, t := range image.Topics {
		for _, part := range t.Partitions {
			w.checkUniqueIDs(t.ID, part)
			w.checkAssignment(part, newest)
			if newest {
				w.checkMembersNotDeleted(image, part)
			}
		}
	}

	if image.Meta != nil {
		w.checkUniqueIDs(metadata.TopicID{}, image.Meta)
		w.checkAssignment(image.Meta, newest)
	}
}

// checkMembersNotDeleted verifies that no replica listed in the latest image was deleted from disk.
func (w *World) checkMembersNotDeleted(i *metadata.Image, part *metadata.Partition) {
	for _, r := range part.Members() {
		m := w.Machines[r.Node]
		isIntact := !i.IsReplicaLost(r) && w.Checks.lostState[r.ID] == ""
		if isIntact && m.Disk.Store.IsRemoved(r.ID) {
			w.ReportViolation(DurableBeforeAck,
				"%s deleted replica %d of %s-%d, which may still be a Raft group member",
				m.Name(), r.ID, part.Topic, part.Index)
		}
	}
}

// checkUniqueIDs verifies that a partition does not reuse a Raft group ID or replica ID.
func (w *World) checkUniqueIDs(topic metadata.TopicID, part *metadata.Partition) {
	history := w.Checks.RaftGroup(part.RaftGroup)
	if history.topic == (metadata.TopicID{}) {
		history.topic = topic
	}
	if history.topic != topic {
		w.ReportViolation(UniqueIDs, "Raft group ID %d was assigned to topics %x and %x",
			part.RaftGroup, history.topic, topic)
	}

	for _, r := range part.Replicas {
		owner := replicaOwner{raftGroup: part.RaftGroup, node: r.Node}
		o, known := w.Checks.replicas[r.ID]
		if !known {
			w.Checks.replicas[r.ID] = owner
			history.addMember(r.ID, r.Node)
		} else if o != owner {
			w.ReportViolation(UniqueIDs, "replica ID %d was assigned to Raft group %d on n%d and Raft group %d on n%d",
				r.ID, o.raftGroup, o.node, part.RaftGroup, r.Node)
		}
	}
}

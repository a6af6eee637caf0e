package world

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
)

// checks is what the invariants are held against: everything that was ever committed, shown and
// given out.
type checks struct {
	RaftGroups map[storage.RaftGroupID]*shadow
	replicas   map[storage.ReplicaID]owner // every replica id ever given out
	forgotten  map[storage.ReplicaID]string
	Cluster    string
	Newest     *metadata.Image // metadata that was looked at
	damaged    map[place]bool
	votes      map[vote]uint64
}

// vote is a replica's in a term.
type vote struct {
	raftGroup storage.RaftGroupID
	replica   storage.ReplicaID
	term      uint64
}

// place is an entry on one replica's disk.
type place struct {
	replica storage.ReplicaID
	index   uint64
}

// owner is what a replica id was given out for.
type owner struct {
	raftGroup storage.RaftGroupID
	node      metadata.NodeID
}

// shadow is what a shard has shown of itself.
type shadow struct {
	topic   metadata.TopicID
	members map[storage.ReplicaID]metadata.NodeID
	order   []storage.ReplicaID // of the members
	Start   int64               // highest offset that a leader showed as the log's start
	sealed  []seal              // committed entries by index, the zero seal where none was seen
	leaders map[uint64]storage.ReplicaID
	leader  leader // that was looked at last
	// by epoch: the members by which its leader counts, as of its newest view, and before
	led   map[int32][2]*raftpb.ConfState
	Marks []mark // of the leaderships that were shown, in order of epoch
}

// leader is who leads in a term.
type leader struct {
	term uint64
	is   storage.ReplicaID
}

// mark is how far a leadership showed its log, and what of it is stable.
type mark struct {
	epoch               int32
	first, High         int64
	firstStable, stable int64
}

func newChecks() *checks {
	return &checks{
		RaftGroups: make(map[storage.RaftGroupID]*shadow), replicas: make(map[storage.ReplicaID]owner),
		forgotten: make(map[storage.ReplicaID]string), Newest: &metadata.Image{}, damaged: make(map[place]bool), votes: make(map[vote]uint64),
	}
}

func (c *checks) RaftGroup(s storage.RaftGroupID) *shadow {
	k := c.RaftGroups[s]
	if k == nil {
		k = &shadow{members: make(map[storage.ReplicaID]metadata.NodeID), leaders: make(map[uint64]storage.ReplicaID), led: make(map[int32][2]*raftpb.ConfState)}
		c.RaftGroups[s] = k
	}
	return k
}

// lives notes where a replica of the shard lives.
func (k *shadow) lives(r storage.ReplicaID, on metadata.NodeID) {
	if at, known := slices.BinarySearch(k.order, r); !known {
		k.order = slices.Insert(k.order, at, r)
	}
	k.members[r] = on
}

// sending looks at a raft message that leaves a process.
func (w *World) sending(p *Process, m transport.RaftMessage) {
	from := storage.ReplicaID(m.Message.GetFrom())
	switch m.Message.GetType() {
	case raftpb.MsgApp, raftpb.MsgHeartbeat, raftpb.MsgSnap:
		w.leads(m.RaftGroup, m.Message.GetTerm(), from)
	case raftpb.MsgVote:
		// or the votes would count for who stands once more in this term, with less of a log
		w.holds(p, m, "asks for votes")
	case raftpb.MsgVoteResp:
		if !m.Message.GetReject() {
			w.remembers(m.RaftGroup, from, "votes")
			w.voting(p, m)
		}
	case raftpb.MsgAppResp:
		if !m.Message.GetReject() {
			w.remembers(m.RaftGroup, from, "acknowledges")
			w.holds(p, m, "acknowledges")
		}
	}
}

// holds checks that a replica's disk holds the term and the entries that it speaks of.
func (w *World) holds(p *Process, m transport.RaftMessage, does string) {
	s, ok := p.Machine.Disk.Store.State(memory.Durable, storage.ReplicaID(m.Message.GetFrom()))
	term := m.Message.GetTerm()
	if !ok || s.Term < term || s.Term == term && s.Last.Index < m.Message.GetIndex() {
		w.Violate(DurableFirst, "replica %d of shard %d %s in term %d with entries up to %d, on its disk are term %d and entries up to %d",
			m.Message.GetFrom(), m.RaftGroup, does, term, m.Message.GetIndex(), s.Term, s.Last.Index)
	}
}

// voting checks that a replica's disk holds the vote that it gives, and that it gave no other.
func (w *World) voting(p *Process, m transport.RaftMessage) {
	term, from, to := m.Message.GetTerm(), storage.ReplicaID(m.Message.GetFrom()), m.Message.GetTo()
	w.votes(m.RaftGroup, term, from, to)
	s, ok := p.Machine.Disk.Store.State(memory.Durable, from)
	if !ok || s.Term < term || s.Term == term && s.Vote != to {
		w.Violate(DurableFirst, "replica %d of shard %d votes for %d in term %d, on its disk is term %d, vote %d", from, m.RaftGroup, to, term, s.Term, s.Vote)
	}
}

// received looks at a raft message that reaches a process.
func (w *World) received(_ *Process, m transport.RaftMessage) {
	w.Mix(uint64(m.RaftGroup)<<32 | uint64(m.Message.GetType()))
	w.Mix(m.Message.GetTo() ^ m.Message.GetFrom()<<20)
	w.Mix(m.Message.GetTerm()<<32 | m.Message.GetIndex())
	w.Mix(m.Message.GetCommit()<<16 | uint64(len(m.Message.GetEntries())))
}

func (w *World) leads(s storage.RaftGroupID, term uint64, r storage.ReplicaID) {
	k := w.Checks.RaftGroup(s)
	if k.leader == (leader{term, r}) {
		return // as with every heartbeat but the first
	}
	if other, ok := k.leaders[term]; ok && other != r {
		w.Violate(OneLeader, "replicas %d and %d both lead shard %d in term %d", other, r, s, term)
	}
	k.leaders[term], k.leader = r, leader{term, r}
}

// votes holds a vote against those that the replica gave before: one a term.
func (w *World) votes(s storage.RaftGroupID, term uint64, r storage.ReplicaID, to uint64) {
	key := vote{s, r, term}
	if before, ok := w.Checks.votes[key]; ok && before != to {
		w.Violate(OneLeader, "replica %d of shard %d votes for %d in term %d, before it voted for %d", r, s, to, term, before)
	}
	w.Checks.votes[key] = to
}

// remembers holds what a replica does against what its disk lost.
func (w *World) remembers(s storage.RaftGroupID, r storage.ReplicaID, does string) {
	if why := w.Checks.forgotten[r]; why != "" {
		w.Violate(Forgetful, "replica %d of shard %d %s, although %s", r, s, does, why)
	}
}

// seen is what was looked at of an actor.
type seen struct {
	ref     *replica.Ref
	view    *replica.View
	before  *replica.View // the one before
	applied uint64
}

// turned looks at what an actor shows after its turn.
func (w *World) turned(m *mailbox) {
	a, ok := m.actor.(*replica.Actor)
	if !ok {
		return
	}
	if m.seen.ref == nil {
		m.seen.ref = a.Ref()
	}
	v := m.seen.ref.View()
	if v == m.seen.view {
		return
	}
	before := m.seen.view
	m.seen.view, m.seen.before = v, before
	w.Mix(uint64(v.Epoch)<<32 | uint64(v.HighWatermark))
	w.shown(m.process, v, before)
	w.committed(m, v)
	if v.RaftGroup == metadata.MetaRaftGroup {
		w.imaged(m.process)
	}
}

// shown checks a view against those that were shown before.
func (w *World) shown(p *Process, v, before *replica.View) {
	k := w.Checks.RaftGroup(v.RaftGroup)
	if before != nil && (v.HighWatermark < before.HighWatermark || v.LastStable < before.LastStable || v.LogStart < before.LogStart) {
		w.Violate(NeverBack, "%s shows shard %d from %d to %d (stable %d) after %d to %d (stable %d)", p.Name(), v.RaftGroup,
			v.LogStart, v.HighWatermark, v.LastStable, before.LogStart, before.HighWatermark, before.LastStable)
	}
	if v.Role == replica.Leader || k.leaders[uint64(v.Epoch)] == v.Replica {
		k.counts(v, before)
	}
	if v.Role != replica.Leader {
		return
	}
	if before == nil || before.Role != replica.Leader || before.Epoch != v.Epoch {
		w.Event(p, "leads shard %d in epoch %d, shows up to %d", v.RaftGroup, v.Epoch, v.HighWatermark)
	}
	if v.LogStart > k.Start {
		w.Above.Aged(p, v, k.Start)
		k.Start = v.LogStart
	}
	w.leads(v.RaftGroup, uint64(v.Epoch), v.Replica)
	k.show(w, p, v)
}

// show holds a leader's high watermark against other epochs': what a later leader begins with is at
// least all that earlier ones ever show.
func (k *shadow) show(w *World, p *Process, v *replica.View) {
	at := len(k.Marks)
	for at > 0 && k.Marks[at-1].epoch >= v.Epoch {
		at--
	}
	if at == len(k.Marks) || k.Marks[at].epoch != v.Epoch {
		k.Marks = append(k.Marks, mark{})
		copy(k.Marks[at+1:], k.Marks[at:])
		k.Marks[at] = mark{v.Epoch, v.HighWatermark, v.HighWatermark, v.LastStable, v.LastStable}
	}
	k.Marks[at].High = max(k.Marks[at].High, v.HighWatermark)
	k.Marks[at].stable = max(k.Marks[at].stable, v.LastStable)
	if at > 0 && k.Marks[at-1].stable > k.Marks[at].firstStable {
		w.Violate(NeverBack, "%s begins to lead shard %d in epoch %d with last stable offset %d, epoch %d showed %d", p.Name(), v.RaftGroup, v.Epoch,
			k.Marks[at].firstStable, k.Marks[at-1].epoch, k.Marks[at-1].stable)
	}
	if at > 0 && k.Marks[at-1].High > k.Marks[at].first {
		w.Violate(NeverBack, "%s begins to lead shard %d in epoch %d with high watermark %d, epoch %d showed %d", p.Name(), v.RaftGroup, v.Epoch,
			k.Marks[at].first, k.Marks[at-1].epoch, k.Marks[at-1].High)
	}
	if at+1 < len(k.Marks) && v.HighWatermark > k.Marks[at+1].first {
		w.Violate(NeverBack, "%s shows %d of shard %d in epoch %d, but epoch %d began with %d", p.Name(), v.HighWatermark, v.RaftGroup, v.Epoch,
			k.Marks[at+1].epoch, k.Marks[at+1].first)
	}
}

// committed looks at the entries that a view shows and the last one did not.
func (w *World) committed(m *mailbox, v *replica.View) {
	last := v.Applied()
	if v.RaftGroup == metadata.MetaRaftGroup {
		last = uint64(v.HighWatermark)
	}
	store := m.process.Machine.Disk.Store
	first := m.seen.applied + 1
	if m.seen.applied == 0 {
		if s, ok := store.State(memory.Live, v.Replica); ok {
			first = s.Start.Index + 1
		}
	}
	k := w.Checks.RaftGroup(v.RaftGroup)
	for i := first; i <= last; i++ {
		if w.Checks.damaged[place{v.Replica, i}] {
			continue
		}
		held, ok := store.EntryInfo(memory.Live, v.Replica, i)
		if !ok {
			continue // compacted, or brought by a snapshot
		}
		switch known := k.seal(i); {
		case *known == (seal{}):
			*known = sealOf(held)
			w.Mix(held.Term<<32 | uint64(held.CRC))
			w.durable(v, m.seen.before, i, held)
			if raftpb.EntryType(held.Type) == raftpb.EntryNormal {
				w.Above.Committed(m.process, v.RaftGroup, held.Data)
			}
		case *known != sealOf(held):
			w.Violate(SameBytes, "entry %d of shard %d is of term %d on replica %d, of term %d elsewhere, or of other bytes", i, v.RaftGroup, held.Term, v.Replica, known.term)
		}
	}
	m.seen.applied = max(m.seen.applied, last)
}

// imaged looks at a new image of the metadata.
func (w *World) imaged(p *Process) {
	if p.Node == nil {
		return
	}
	i := p.Node.Image()
	if i == p.image {
		return
	}
	p.image = i
	if i.ClusterID != "" {
		if w.Checks.Cluster == "" {
			w.Checks.Cluster = i.ClusterID
		}
		if i.ClusterID != w.Checks.Cluster {
			w.Violate(OneCluster, "%s belongs to cluster %s, others to %s", p.Name(), i.ClusterID, w.Checks.Cluster)
		}
	}
	newest := i.Index > w.Checks.Newest.Index
	if newest {
		w.Checks.Newest = i
	}
	for _, t := range i.Topics {
		for _, part := range t.Partitions {
			w.placed(t.ID, part)
			if newest {
				w.counted(i, part)
			}
		}
	}
	if i.Meta != nil {
		w.placed(metadata.TopicID{}, i.Meta)
	}
}

// counted holds the replicas that the newest metadata counts against the disks: nobody may have
// deleted one.
func (w *World) counted(i *metadata.Image, part *metadata.Partition) {
	for _, r := range part.Members() {
		if m := w.Machines[r.Node]; !i.IsReplicaLost(r) && w.Checks.forgotten[r.ID] == "" && m.Disk.Store.IsRemoved(r.ID) {
			w.Violate(DurableFirst, "%s has deleted replica %d of %s-%d, whose shard may still count on it", m.Name(), r.ID, part.Topic, part.Index)
		}
	}
}

// placed holds a partition's ids against all that were given out.
func (w *World) placed(topic metadata.TopicID, part *metadata.Partition) {
	k := w.Checks.RaftGroup(part.RaftGroup)
	if k.topic == (metadata.TopicID{}) {
		k.topic = topic
	}
	if k.topic != topic {
		w.Violate(FreshIDs, "shard %d was given to topic %x and to %x", part.RaftGroup, k.topic, topic)
	}
	for _, r := range part.Replicas {
		o, known := w.Checks.replicas[r.ID]
		if !known {
			w.Checks.replicas[r.ID] = owner{part.RaftGroup, r.Node}
			k.lives(r.ID, r.Node)
		} else if o != (owner{part.RaftGroup, r.Node}) {
			w.Violate(FreshIDs, "replica id %d was given to shard %d on n%d and to shard %d on n%d", r.ID, o.raftGroup, o.node, part.RaftGroup, r.Node)
		}
	}
}

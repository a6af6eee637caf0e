package raft

import (
	"errors"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/troupe-mq/troupe/storage"
)

// appendStream tracks the entries that a leader has sent to one follower (ADR 37).
//
// etcd/raft cannot pause a follower. It reads and emits entries whenever its own limits allow, and
// it repeats a probe after every heartbeat, although heartbeats overtake the queue of a slow link.
// Its appends are therefore only suggestions. The stream passes on an append that continues with
// new, uncommitted entries, if the link has capacity. All other unsent entries are the
// follower's backlog. They stay in the log, and the stream reads them once, when the owner grants
// it bandwidth.
//
// Nothing is sent twice unless the connection was lost or the follower has rejected a later append.
// To provoke that rejection, an empty append follows the unacknowledged data after each heartbeat.
//
// etcd/raft still decides everything that affects safety. It finds the follower's position, counts
// the acknowledgements and commits, and the follower checks every append against its log.
type appendStream struct {
	to       storage.ReplicaID
	progress tracker.Progress // etcd/raft's view, as of the last refreshStreams

	// sent is the last entry that the follower has, or will have unless a message is lost. Its
	// index is at least progress.Match. Its term is 0 if it has not been looked up yet.
	sent storage.Position
	// backlogInflight limits the unacknowledged appends that were read from the backlog. It is nil
	// if there are none. etcd/raft limits the other appends.
	backlogInflight *tracker.Inflights
	// probed is the Next index of the last probe, or 0 outside StateProbe.
	probed uint64
	// offerID identifies the unacknowledged snapshot offer, whose position is in sent. It is 0
	// without one.
	offerID uint64

	// The remaining fields are valid until the end of the next Ready.
	checkDue      bool  // the follower is alive, so a message that it has not acknowledged may be lost
	hasSent       bool  // an append or an offer is in the Effects
	admittedBytes int   // entry data in the Effects, which Config.HasRoom has not seen yet
	grantedBytes  int64 // see GrantBacklog
}

// appendStreams holds a leader's streams. They are reset whenever the role changes, so each
// term starts with new ones.
type appendStreams struct {
	term        uint64
	all         []appendStream // sorted by follower
	lastOfferID uint64
}

// find returns the stream to a follower, or nil. The pointer is valid until the next
// refreshStreams.
func (s *appendStreams) find(to storage.ReplicaID) *appendStream {
	for i := range s.all {
		if s.all[i].to == to {
			return &s.all[i]
		}
	}
	return nil
}

// refreshStreams makes the streams match etcd/raft's followers and their progress. Only a leader
// has streams.
func (r *Replica) refreshStreams() {
	if r.role != Leader {
		return
	}

	// WithProgress visits the members in order of ID, so the two lists can be merged in place.
	all := r.streams.all
	i := 0
	r.node.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		to := storage.ReplicaID(id)
		if to == r.id {
			return
		}

		for i < len(all) && all[i].to < to {
			all = slices.Delete(all, i, i+1)
		}
		if i == len(all) || all[i].to != to {
			all = slices.Insert(all, i, appendStream{to: to})
		}
		all[i].update(p)
		i++
	})
	r.streams.all = all[:i]
}

// update records etcd/raft's latest view of the follower.
func (s *appendStream) update(p tracker.Progress) {
	// If the follower has accepted only a repeated probe, the entries of the first may be lost.
	if s.probed != 0 && p.State == tracker.StateReplicate && s.sent.Index > p.Match {
		s.checkDue = true
	}

	s.progress = p
	if p.Match > s.sent.Index {
		s.sent = storage.Position{Index: p.Match}
	}
	if p.State != tracker.StateProbe {
		s.probed = 0
	}

	// An earlier acknowledgement has ended StateSnapshot, so the follower may never use the offer.
	if s.offerID != 0 && p.State != tracker.StateSnapshot {
		s.rewind()
	}

	if s.backlogInflight != nil {
		s.backlogInflight.FreeLE(p.Match)
		if s.backlogInflight.Count() == 0 {
			s.backlogInflight = nil
		}
	}
}

// rewind treats the unacknowledged messages as lost, so that their contents are sent again.
func (s *appendStream) rewind() {
	s.sent = storage.Position{Index: s.progress.Match}
	s.backlogInflight = nil
	s.offerID = 0
}

// hasUnacknowledged reports whether entries or an offer may be in transit.
func (s *appendStream) hasUnacknowledged() bool {
	return s.sent.Index > s.progress.Match || s.offerID != 0
}

func isAppend(m *raftpb.Message) bool { return m.GetType() == raftpb.MsgApp }

// onAppendRejected rewinds a follower's stream if the rejection proves a gap. It must be called
// before etcd/raft sees the rejection.
func (r *Replica) onAppendRejected(m *raftpb.Message) {
	r.refreshStreams()
	s := r.streams.find(storage.ReplicaID(m.GetFrom()))
	if s == nil || m.GetTerm() != r.streams.term || s.offerID != 0 {
		return
	}

	// The follower rejects every append after a gap. The first rejection makes etcd/raft probe, and
	// from then on only the rejection of that probe is new information.
	provesGap := m.GetIndex() > s.progress.Match
	if s.progress.State == tracker.StateProbe {
		provesGap = m.GetIndex() == s.progress.Next-1
	}
	if provesGap {
		s.rewind()
	}
}

// filterAppend removes the entries that must not be sent now from an append of etcd/raft, and
// reports whether the rest is still needed.
func (r *Replica) filterAppend(m *raftpb.Message) bool {
	s := r.streams.find(storage.ReplicaID(m.GetTo()))
	if s == nil || m.GetTerm() != r.streams.term {
		// The follower or this leader has just left. The commit index can still tell the follower
		// so.
		return len(m.Entries) == 0
	}

	switch s.progress.State {
	case tracker.StateProbe:
		return r.filterProbe(s, m)
	case tracker.StateReplicate:
		return r.filterContinuation(s, m)
	}
	return false
}

// filterProbe implements filterAppend while the follower's position is unknown.
func (r *Replica) filterProbe(s *appendStream, m *raftpb.Message) bool {
	isCurrent := m.GetIndex() == s.progress.Next-1
	isRepeated := s.probed == s.progress.Next
	if !isCurrent || (isRepeated && (!s.checkDue || s.hasSent)) {
		return false
	}
	s.probed = s.progress.Next

	// A new leader's first probe nearly always matches, and its entry saves a round trip.
	alreadySent := s.sent.Index > m.GetIndex()
	if len(m.Entries) == 0 || alreadySent || !r.admitEntries(s, m.GetIndex(), m.Entries, m.GetCommit()) {
		r.omitProbeEntries(m)
	}
	s.hasSent = true
	return true
}

// omitProbeEntries replaces the entries of a probe with the term of the first; see nextTermOf.
func (r *Replica) omitProbeEntries(m *raftpb.Message) {
	if len(m.Entries) == 0 {
		term, _ := r.termOf(m.GetIndex() + 1) // 0 at the end of the log
		setNextTerm(m, term)
		return
	}

	setNextTerm(m, m.Entries[0].GetTerm())
	m.Entries = nil
	r.tracer.traceAppend(m)
}

// filterContinuation implements filterAppend while the follower's position is known.
func (r *Replica) filterContinuation(s *appendStream, m *raftpb.Message) bool {
	previous := s.sent
	last := m.GetIndex() + uint64(len(m.Entries))

	var unsent []*raftpb.Entry
	if m.GetIndex() <= previous.Index && previous.Index < last {
		unsent = m.Entries[previous.Index-m.GetIndex():]
	}

	if len(unsent) > 0 && r.admitEntries(s, previous.Index, unsent, m.GetCommit()) {
		if skipped := len(m.Entries) - len(unsent); skipped > 0 {
			r.moveAppend(m, positionOf(m.Entries[skipped-1]), unsent)
		}
		s.hasSent = true
		return true
	}

	// Without entries, an append announces the commit index. A follower with a backlog learns it
	// from its next entries instead.
	if previous.Index < max(r.last, last) {
		return false
	}
	if len(m.Entries) > 0 || m.GetIndex() != previous.Index {
		if !r.resolveSentTerm(s) {
			return false
		}
		r.moveAppend(m, s.sent, nil)
	}
	s.hasSent = true
	return true
}

// admitEntries reports whether the entries that follow index previous may be sent without a grant,
// and if so records them as sent. Only uncommitted entries qualify, because a write waits for them.
func (r *Replica) admitEntries(s *appendStream, previous uint64, entries []*raftpb.Entry, commit uint64) bool {
	bytes := s.admittedBytes + dataBytes(entries)
	if r.hasRoom != nil && (previous < commit || !r.hasRoom(s.to, bytes)) {
		return false
	}

	s.assertUnsent(previous, entries)
	s.admittedBytes = bytes
	s.sent = positionOf(entries[len(entries)-1])
	return true
}

// moveAppend makes an append of etcd/raft start after a different entry.
func (r *Replica) moveAppend(m *raftpb.Message, previous storage.Position, entries []*raftpb.Entry) {
	m.Index = new(previous.Index)
	m.LogTerm = new(previous.Term)
	m.Entries = entries
	r.tracer.traceAppend(m)
}

// resolveSentTerm looks up the term of s.sent if necessary. It fails if that entry has been
// trimmed.
func (r *Replica) resolveSentTerm(s *appendStream) bool {
	if s.sent.Term != 0 {
		return true
	}

	term, ok := r.termOf(s.sent.Index)
	if ok {
		s.sent.Term = term
	}
	return ok
}

// GrantBacklog allows the next Ready to read and send the given bytes of a follower's backlog. It
// sends at least one entry or the snapshot offer, regardless of size. An unused grant expires.
func (r *Replica) GrantBacklog(to storage.ReplicaID, bytes int64) {
	if s := r.streams.find(to); s != nil {
		s.grantedBytes = bytes
	}
}

// advanceStreams sends the granted parts of the backlogs, checks for lost messages and reports the
// remaining backlogs. The submitted log must be current.
func (r *Replica) advanceStreams(fx *Effects) {
	r.refreshStreams()

	hasResigned := r.isResigning() && r.resigned.term == r.streams.term
	for i := range r.streams.all {
		s := &r.streams.all[i]
		if !hasResigned {
			r.advanceStream(s, fx)
		}

		s.checkDue = false
		s.hasSent = false
		s.admittedBytes = 0
		s.grantedBytes = 0
	}
	r.assertStreams()
}

func (r *Replica) advanceStream(s *appendStream, fx *Effects) {
	for r.hasBacklog(s) && (s.grantedBytes > 0 || r.hasRoom == nil) {
		m := r.readBacklog(s)
		if m == nil {
			return
		}

		fx.Messages = append(fx.Messages, m)
		s.hasSent = true
		s.grantedBytes -= int64(messageOverheadBytes + dataBytes(m.Entries) + len(m.GetSnapshot().GetData()))
	}

	// A heartbeat response shows that the follower is alive, but not whether the data is lost or
	// still queued. An empty append travels behind that data, so its rejection does.
	needsCheck := s.checkDue && !s.hasSent && s.hasUnacknowledged()
	if needsCheck && s.progress.State != tracker.StateProbe && r.resolveSentTerm(s) {
		m := r.newAppend(s, nil)
		m.Context = encodeOfferID(s.offerID)
		fx.Messages = append(fx.Messages, m)
	}

	if r.hasBacklog(s) {
		holdsUpWrite := s.progress.State == tracker.StateReplicate && s.sent.Index >= r.commit()
		fx.Backlogs = append(fx.Backlogs, Backlog{To: s.to, Uncommitted: holdsUpWrite})
	}
}

// messageOverheadBytes is charged to a grant for each message, so that empty entries also use it
// up.
const messageOverheadBytes = 100

// hasBacklog reports whether the stream could send entries or an offer, given the bandwidth.
func (r *Replica) hasBacklog(s *appendStream) bool {
	switch s.progress.State {
	case tracker.StateReplicate:
		awaitsAcks := s.backlogInflight != nil && s.backlogInflight.Full()
		return s.sent.Index < r.last && !awaitsAcks
	case tracker.StateSnapshot:
		// etcd/raft does not know about the entries in transit, which can make the snapshot
		// unnecessary.
		mayReachLog := s.hasUnacknowledged() && s.sent.Index >= r.log.start.Index
		return s.offerID == 0 && !mayReachLog && r.log.canOffer()
	}
	return false
}

// readBacklog returns the stream's next append or offer, and records it as sent. It returns nil if
// the next entry has been trimmed or is unreadable.
func (r *Replica) readBacklog(s *appendStream) *raftpb.Message {
	if s.progress.State == tracker.StateSnapshot {
		return r.newOffer(s)
	}

	// Small messages bound the time for which other Raft groups wait for the link.
	entries, err := r.submittedEntries(s.sent.Index+1, min(r.limits.MessageBytes, r.limits.ChunkBytes))
	if storage.IsRepairPending(err) {
		return nil
	}
	if err != nil || !r.resolveSentTerm(s) {
		// etcd/raft can be ahead of the stream. When it probes, it finds that a snapshot is needed.
		r.node.ReportUnreachable(uint64(s.to))
		return nil
	}

	s.assertUnsent(s.sent.Index, entries)
	m := r.newAppend(s, entries)
	s.sent = positionOf(entries[len(entries)-1])
	if s.backlogInflight == nil {
		s.backlogInflight = tracker.NewInflights(r.limits.InflightMessages, r.limits.InflightBytes)
	}
	s.backlogInflight.Add(s.sent.Index, uint64(dataBytes(entries)))

	// This append also carries the commit index, so it supersedes a deferred append.
	delete(r.commits.deferred, s.to)
	return m
}

// newAppend returns an append that follows s.sent, whose term must be known.
func (r *Replica) newAppend(s *appendStream, entries []*raftpb.Entry) *raftpb.Message {
	m := &raftpb.Message{
		Type:    raftpb.MsgApp.Enum(),
		From:    new(uint64(r.id)),
		To:      new(uint64(s.to)),
		Term:    new(r.streams.term),
		Index:   new(s.sent.Index),
		LogTerm: new(s.sent.Term),
		Entries: entries,
		Commit:  new(r.commit()),
	}
	r.tracer.traceAppend(m)
	return m
}

// submittedEntries returns at least one entry of a leader's submitted log, starting at index lo. A
// leader never truncates its log, so its writes in flight continue the durable log.
func (r *Replica) submittedEntries(lo, maxBytes uint64) ([]*raftpb.Entry, error) {
	if lo <= r.log.last.Index {
		return r.log.entriesForBacklog(lo, maxBytes)
	}

	for _, w := range r.inflight[r.exposed:] {
		if n := len(w.entries); n > 0 && lo <= w.entries[n-1].GetIndex() {
			return limitSize(w.entries[lo-w.entries[0].GetIndex():], maxBytes), nil
		}
	}
	return nil, errors.New("raft: the entry is beyond the submitted log")
}

func positionOf(e *raftpb.Entry) storage.Position {
	return storage.Position{Index: e.GetIndex(), Term: e.GetTerm()}
}

func dataBytes(entries []*raftpb.Entry) (n int) {
	for _, e := range entries {
		n += len(e.Data)
	}
	return n
}

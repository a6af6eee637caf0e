package raft

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/troupe-mq/troupe/storage"
)

// Beat is what goes to and fro between two members of a shard in which nothing happens: the
// leader's heartbeat, and the answer to it. Immutable.
type Beat struct {
	With storage.ReplicaID
	Out  *raftpb.Message // what this replica says
	In   *raftpb.Message // what it hears; nil of a member that is absent
}

// Absent reports whether the other member has been silent for more than an election timeout. It is
// told the leader's heartbeat all the same, and whatever it says is news.
func (b *Beat) Absent() bool { return b.In == nil }

// Expects reports whether a message is what an idle replica hears at a beat, so that to step it
// changes nothing but when its sender was heard of last. A heartbeat that asks something (a read's
// round) is not.
func (b *Beat) Expects(m *raftpb.Message) bool {
	return !b.Absent() && m.GetType() == b.In.GetType() && m.GetFrom() == b.In.GetFrom() && m.GetTo() == b.In.GetTo() && m.GetTerm() == b.In.GetTerm() &&
		m.GetCommit() <= b.In.GetCommit() && len(m.Context) == 0 && !m.GetReject()
}

// Idle returns the beats of a replica in whose shard nothing is open as far as it knows: all of its
// log is committed, applied and durable, and nothing is pulled, handed over or changed; of a leader
// also, that a majority of the voters has all of the log and was heard of since the heartbeat
// before the last, as was every other member that is not absent. nil if that is not so.
//
// As long as no other message comes, an idle replica is the same after a beat as before it, but for
// when the others were heard of. So beats need not be stepped one by one: it is enough to step the
// last ones before time goes on. Ready must have been called since the last Step.
func (r *Replica) Idle() []Beat {
	if !r.atRest() {
		return nil
	}
	if r.role != Leader {
		return []Beat{r.answering()}
	}
	return r.leadersBeats()
}

// leadersBeats is Idle of a leader that is at rest itself.
func (r *Replica) leadersBeats() []Beat {
	beats := []Beat{} // none in a shard of one
	open, absent := false, 0
	r.node.WithProgress(func(id uint64, kind raft.ProgressType, p tracker.Progress) {
		switch m := storage.ReplicaID(id); {
		case m == r.id:
		case r.follows(m, &p):
			beats = append(beats, Beat{m, r.heartbeat(r.id, m, r.last), r.answer(m, r.id)})
		case r.heardOf(m) || p.State == tracker.StateSnapshot:
			open = true
		default: // as raft does, it names no commit beyond what the member is known to have
			beats = append(beats, Beat{With: m, Out: r.heartbeat(r.id, m, p.Match)})
			if kind == raft.ProgressTypePeer {
				absent++
			}
		}
	})
	if open || 2*absent >= len(r.conf.GetVoters()) {
		return nil
	}
	return beats
}

// follows reports whether a member has all of the leader's log, and was heard of since the
// heartbeat before the last.
func (r *Replica) follows(m storage.ReplicaID, p *tracker.Progress) bool {
	return p.State == tracker.StateReplicate && p.Match == r.last && r.quorum.last[m]+uint64(r.limits.HeartbeatTicks) >= r.quorum.now
}

// atRest reports whether nothing is open in this replica itself.
func (r *Replica) atRest() bool {
	s := r.node.BasicStatus()
	switch {
	case r.leader == 0, r.blank(), r.role == Candidate:
		return false
	case r.handing.to != 0 || r.called.Message != nil:
		return false
	case r.applied.Index != r.last || s.GetCommit() != r.last || s.LeadTransferee != 0:
		return false
	case r.owes():
		return false
	case len(r.conf.GetVotersOutgoing()) > 0 || r.role == Leader && !r.voter():
		return false
	}
	return r.role != Leader || r.applied.Term == s.GetTerm()
}

// owes reports whether something came in, or was handed out, that has not ended. What waits for a
// checkpoint waits for ticks, which a replica at rest does not get.
func (r *Replica) owes() bool {
	return r.freed || len(r.inflight)+len(r.offers)+len(r.doubtful)+len(r.pins) > 0 || r.hint.wait > 0 || r.restored > 0 || r.pull.offer != nil
}

// answering is a follower's beat with its leader.
func (r *Replica) answering() Beat {
	return Beat{r.leader, r.answer(r.id, r.leader), r.heartbeat(r.leader, r.id, r.last)}
}

func (r *Replica) heartbeat(from, to storage.ReplicaID, commit uint64) *raftpb.Message {
	return &raftpb.Message{Type: raftpb.MsgHeartbeat.Enum(), From: new(uint64(from)), To: new(uint64(to)), Term: new(r.term()), Commit: &commit}
}

func (r *Replica) answer(from, to storage.ReplicaID) *raftpb.Message {
	return &raftpb.Message{Type: raftpb.MsgHeartbeatResp.Enum(), From: new(uint64(from)), To: new(uint64(to)), Term: new(r.term())}
}

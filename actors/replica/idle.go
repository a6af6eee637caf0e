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

// idle is an idle replica as its node sees it: while nothing but beats comes, the node says and
// hears them in the replica's stead, without a turn. Only what was heard is noted; the replica
// hears of it when it has a turn again, before its time goes on. So a beat costs some atomic
// accesses where a turn costs microseconds, and to raft all is as if every beat had been stepped.
type idle struct {
	leads bool
	beats []beat // with those who are not absent
	says  []Said // one for each beat, then one for each who is absent

	// Where those of a shard of three lie. Among thousands of replicas a beat costs what it takes to
	// fetch them from memory, and so they are in one piece.
	room struct {
		beats [2]beat
		says  [2]Said
		wire  [80]byte
	}
}

// beat is one of an idle replica's, with one other member.
type beat struct {
	raft.IdleHeartbeat
	in     []byte      // In, encoded
	recent atomic.Bool // heard since the last look
	ever   atomic.Bool // heard since the replica became idle
}

// Said is a message that an idle replica has for a node.
type Said struct {
	To      metadata.NodeID
	Message *raftpb.Message // not to be changed
	Wire    []byte          // its encoding
	Absent  bool            // no answer is expected: it need not be sent to a node that is down
}

// Hear takes a message that came for the replica if it is idle and this is only a beat; false if
// the actor is to have it. The answer is to be sent, if it has a message. Of a beat that is not
// decoded only that is known which is as expected to the last byte.
func (r *Ref) Hear(m *transport.Raft) (answer Said, ok bool) {
	i := r.idle.Load()
	if i == nil {
		return answer, false
	}
	for k := range i.beats {
		b := &i.beats[k]
		if !b.is(m) {
			continue
		}
		b.ever.Store(true)
		b.recent.Store(true)
		if !i.leads {
			answer = i.says[k]
		}
		return answer, true
	}
	return answer, false
}

// is reports whether a message is what is heard at this beat.
func (b *beat) is(m *transport.Raft) bool {
	if m.Message == nil {
		return bytes.Equal(m.Wire, b.in)
	}
	return b.Expects(m.Message)
}

// Idle reports whether the replica is idle at the moment. One that is has a leader.
func (r *Ref) Idle() bool { return r.idle.Load() != nil }

// Followed reports whether the replica is an idle leader of whom no member is absent: all have the
// whole log and are within reach, so that Observe would tell of nobody who is behind.
func (r *Ref) Followed() bool {
	i := r.idle.Load()
	return i != nil && i.leads && len(i.says) == len(i.beats)
}

// Rested reports whether the replica was idle all the time since the last call; what it shows is
// what it was then. To be called by one goroutine.
func (r *Ref) Rested() bool {
	i := r.idle.Load()
	rested := i != nil && i == r.rested
	r.rested = i
	return rested
}

// Pass tells that the ticks from one heartbeat to the next passed. It returns how many of them the
// actor is to be told of, and what an idle leader says. For an idle replica that heard all it
// expects the ticks are as nothing, as a heartbeat takes them back. To be called by one goroutine.
// What is said is not to be changed.
func (r *Ref) Pass(ticks int) (due int, say []Said) {
	i := r.idle.Load()
	if i == nil {
		return ticks, nil
	}
	switch heard := i.heard(); {
	case !heard && i.leads:
		return ticks, nil
	case !heard:
		// those before the last look too: they were taken back for something heard before them
		return 2 * ticks, nil
	case !i.leads:
		return 0, nil
	}
	return 0, i.says
}

// heard reports whether all beats were heard since the last call.
func (i *idle) heard() bool {
	all := true
	for k := range i.beats {
		all = i.beats[k].recent.Swap(false) && all
	}
	return all
}

// doze makes the replica idle if it is, and this turn is one in which it may begin: a leader's
// heartbeats have just left, or a follower has just heard one.
func (a *Actor) doze() {
	begins := a.beaten
	a.beaten = false
	if !begins || !a.settled() {
		return
	}
	beats := a.replica.IdleHeartbeats()
	if beats == nil || !a.inSyncShown(beats) {
		return
	}
	if i := a.idleWith(beats); i != nil {
		a.ref.bytes.Store(a.content.size())
		a.idle = i
		a.ref.idle.Store(i)
	}
}

// idleWith makes beats ready for the node; nil if it is not known where one of them goes.
func (a *Actor) idleWith(beats []raft.IdleHeartbeat) *idle {
	i := &idle{leads: a.status.Role == raft.Leader}
	i.beats, i.says = i.room.beats[:0], i.room.says[:0]
	wire := encoder(i.room.wire[:0])
	var absent []Said
	for _, b := range beats {
		said := Said{To: a.nodeOf(b.Peer), Message: b.Out, Wire: wire.encode(b.Out), Absent: b.Absent()}
		switch {
		case said.To == nobody:
			return nil
		case said.Absent:
			absent = append(absent, said)
		default:
			i.says, i.beats = append(i.says, said), append(i.beats, beat{IdleHeartbeat: b, in: wire.encode(b.In)})
			i.beats[len(i.beats)-1].recent.Store(!i.leads)
		}
	}
	i.says = append(i.says, absent...)
	return i
}

// inSyncShown reports whether a leader shows all as in sync and near who are not absent, and nobody
// else: it does not look again while it is idle.
func (a *Actor) inSyncShown(beats []raft.IdleHeartbeat) bool {
	if a.status.Role != raft.Leader {
		return true
	}
	voters, near := a.replica.Members().GetVoters(), a.replica.ReadableFollowers()
	inSync, others := 1, 0
	for _, b := range beats {
		if b.Absent() {
			continue
		}
		votes := slices.Contains(voters, uint64(b.Peer))
		if !slices.Contains(near, b.Peer) || votes && !slices.Contains(a.inSync, b.Peer) {
			return false
		}
		if others++; votes {
			inSync++
		}
	}
	return len(a.inSync) == inSync && len(near) == others
}

// encoder puts encodings one behind the other, as far as they fit.
type encoder []byte

// encode returns a message as links carry it.
func (e *encoder) encode(m *raftpb.Message) []byte {
	b, err := proto.MarshalOptions{}.MarshalAppend(*e, m)
	if err != nil {
		panic(err) // numbers are all there is in a beat
	}
	*e = b[len(b):]
	return b[:len(b):len(b)]
}

// settled reports whether time brings nothing that the actor itself has to do: what the others see
// of its members is what they are.
func (a *Actor) settled() bool {
	switch {
	case a.broken != nil, a.eager.on, a.change.moving, len(a.waiting) > 0, len(a.content.leadershipChecks().all) > 0:
		return false
	case !a.membersShown(a.replica.Membership()):
		return false
	case a.status.Role != raft.Leader:
		return true
	}
	return a.change.version == 0 || !a.due()
}

// onlyObserved answers those who look at an idle replica, if nobody else has come. It stays idle:
// to become so again takes it and the other members several turns, and every scrape looks at all.
func (a *Actor) onlyObserved(messages []any) bool {
	if a.idle == nil || slices.ContainsFunc(messages, func(m any) bool { _, looks := m.(*Observe); return !looks }) {
		return false
	}
	for _, m := range messages {
		a.gauge.asked = append(a.gauge.asked, m.(*Observe))
	}
	a.answerObservers()
	return true
}

// wake ends being idle: something happens.
func (a *Actor) wake() {
	if a.idle == nil {
		return
	}
	a.ref.idle.Store(nil)
	for k := range a.idle.beats {
		if b := &a.idle.beats[k]; b.ever.Load() {
			a.heard = append(a.heard, b.In)
		}
	}
	a.idle = nil
}

// catchUp has raft hear what was heard while the replica was idle, before its time goes on.
func (a *Actor) catchUp() error {
	for _, m := range a.heard {
		if m.GetTerm() != a.status.Term || m.GetType() == raftpb.MsgHeartbeat && storage.ReplicaID(m.GetFrom()) != a.status.Leader {
			// of a leadership that is over, or of a leader that is known to be gone since: it would be given
			// back
			continue
		}
		if err := a.replica.Step(m); err != nil {
			return err
		}
	}
	a.heard = nil
	return nil
}

package member

import (
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/group/offsets"
)

// Epochs that members name in heartbeats and that are none.
const (
	Joins        = 0
	Leaves       = -1
	LeavesAWhile = -2 // a static member, which comes back before its session ends
)

// SoonestBeatMS is how soon members come again that wait for others.
const SoonestBeatMS = 500

// LaterMS is when, in ms, it is tried again to remove members while the log takes no writes.
const LaterMS = 1000

// Kafka's names of the states of a group whose coordinator assigns.
const (
	EmptyState       = "Empty"
	AssigningState   = "Assigning"
	ReconcilingState = "Reconciling"
	StableState      = "Stable"
)

// lostShare is the part of a session that is left to a member whose connection is gone.
const lostShare = 3

// Session is how long somebody is a member without being heard of, in the kinds whose members send
// heartbeats only.
type Session struct {
	HeardBy    int64 // its end
	SessionMS  int64
	Unanswered int // answers that wait for a write; nobody expects to hear of who has none
}

// Lose ends a session sooner: the connection is gone by which its member was heard of, as when a
// process dies. One that lives comes again by another, and has a whole session then. Who comes so
// seldom that it might miss that keeps what it has.
func (s *Session) Lose(now, intervalMS int64) {
	if left := s.SessionMS / lostShare; s.HeardBy != 0 && 2*intervalMS <= left {
		s.HeardBy = min(s.HeardBy, now+left)
	}
}

// Seen begins a member's session anew whatever becomes of its request: who asks is there, also
// while the log takes no writes.
func (s *Session) Seen(now, sessionMS int64) {
	if sessionMS < s.SessionMS {
		s.HeardBy = 0
	}
	s.SessionMS = sessionMS
	s.renew(now)
}

// renew has the session last from now on, and no shorter than it was to: after a load sessions
// begin when the coordinator before has stopped answering, which may be later than now.
func (s *Session) renew(now int64) { s.HeardBy = max(s.HeardBy, now+s.SessionMS) }

// Later postpones those of a member's deadlines that have passed, as it could not be removed.
func Later(now int64, deadlines ...*int64) {
	for _, due := range deadlines {
		if *due != 0 && *due <= now {
			*due = now + LaterMS
		}
	}
}

// Hear begins a member's session anew: now, and again when its answer leaves, if that is held. by
// is what else is not due before that, nil for nothing.
func (s *Session) Hear(now int64, g *offsets.Group, by *int64) {
	s.renew(now)
	if g.OnCommit(func(now int64) int64 {
		s.Unanswered--
		if s.renew(now); by != nil {
			return coordination.EarlierDeadline(s.HeardBy, *by)
		}
		return s.HeardBy
	}) {
		s.Unanswered++
	}
}

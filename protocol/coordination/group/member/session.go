package member

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
)

// Special member epochs in heartbeat requests.
const (
	JoinEpoch        = 0
	LeaveEpoch       = -1
	StaticLeaveEpoch = -2 // a static member leaves and intends to rejoin within its session
)

// MinHeartbeatIntervalMS is the shortened heartbeat interval of members that are waiting for a
// rebalance.
const MinHeartbeatIntervalMS = 500

// RemovalRetryMS is the delay between attempts to remove members while the log is read-only.
const RemovalRetryMS = 1000

// Kafka state names of groups with server-side assignment.
const (
	EmptyState       = "Empty"
	AssigningState   = "Assigning"
	ReconcilingState = "Reconciling"
	StableState      = "Stable"
)

// disconnectTimeoutDivisor divides the session timeout after a member disconnects.
const disconnectTimeoutDivisor = 3

// Session holds the timers of a consumer, share or streams group member. Deadlines are in Unix
// milliseconds, and 0 if they do not apply.
type Session struct {
	ExpiresAt        int64 // session deadline
	SessionMS        int64
	PendingResponses int   // responses awaiting a commit; only RevokeDeadline applies meanwhile
	RevokeDeadline   int64 // for acknowledging a revocation
	JoinDeadline     int64 // for the next JoinGroup or SyncGroup request of a classic protocol member
}

// NextDeadline returns the time at which the member is removed unless it acts, or 0 if no timer
// applies.
func (s *Session) NextDeadline() int64 {
	if s.PendingResponses > 0 {
		return s.RevokeDeadline
	}
	return coordination.EarlierDeadline(s.RevokeDeadline, coordination.EarlierDeadline(s.ExpiresAt, s.JoinDeadline))
}

// ShiftDeadlines moves the member's deadlines by deltaMS after a clock jump.
func (s *Session) ShiftDeadlines(deltaMS int64) { ShiftDeadlines(deltaMS, s.deadlines()...) }

func (s *Session) deadlines() []*int64 {
	return []*int64{&s.ExpiresAt, &s.RevokeDeadline, &s.JoinDeadline}
}

// Timers implements Timed.
func (s *Session) Timers() *Session { return s }

// OnDisconnect shortens the session after the member's connection closes, which may indicate a
// crash. A live member reconnects and renews it. The session is unchanged if the shorter timeout
// would not cover two heartbeat intervals.
func (s *Session) OnDisconnect(now, intervalMS int64) {
	graceMS := s.SessionMS / disconnectTimeoutDivisor
	if s.ExpiresAt != 0 && 2*intervalMS <= graceMS {
		s.ExpiresAt = min(s.ExpiresAt, now+graceMS)
	}
}

// Touch renews the session with timeout sessionMS. Call it for every request, because even a
// request rejected by a read-only log shows that the member is alive.
func (s *Session) Touch(now, sessionMS int64) {
	// renew never shortens a session, so a reduced timeout takes effect only if the old deadline is
	// discarded.
	if sessionMS < s.SessionMS {
		s.ExpiresAt = 0
	}
	s.SessionMS = sessionMS
	s.renew(now)
}

// renew extends the session but never shortens it. After failover, sessions start when the previous
// coordinator must have stopped responding, which may be later than now.
func (s *Session) renew(now int64) { s.ExpiresAt = max(s.ExpiresAt, now+s.SessionMS) }

// RenewThroughCommit renews the session now and again when a deferred response is sent.
func (s *Session) RenewThroughCommit(now int64, g *offsets.Group) {
	s.renew(now)

	onCommit := func(now int64) int64 {
		s.PendingResponses--
		s.renew(now)
		return coordination.EarlierDeadline(s.ExpiresAt, s.JoinDeadline)
	}
	if g.OnCommit(onCommit) {
		s.PendingResponses++
	}
}

// Timed is a group member that embeds a Session.
type Timed interface {
	// Timers returns the embedded Session.
	Timers() *Session
	// Identify returns the names that the log reports when the member expires.
	Identify() (id, clientID, clientHost string)
}

// Deadline returns the earliest deadline of the members, or 0 if no timer applies.
func Deadline[M Timed](members map[string]M) (next int64) {
	for _, m := range members {
		next = coordination.EarlierDeadline(next, m.Timers().NextDeadline())
	}
	return next
}

// Expire removes the members whose deadline has passed. It calls remove only once, because each
// call scans the group, and a network failure can expire all sessions together.
func Expire[M Timed](g *offsets.Group, now int64, members []M, remove func(now int64, removed ...M) *kerr.Error) {
	hasPassed := func(deadline int64) bool { return deadline != 0 && deadline <= now }

	var removed []M
	for _, m := range members {
		if s := m.Timers(); hasPassed(s.NextDeadline()) {
			expired := offsets.ExpiredMember{SessionExpired: s.ExpiresAt <= now, SessionMS: s.SessionMS}
			expired.ID, expired.ClientID, expired.ClientHost = m.Identify()
			g.RecordExpiry(expired)
			removed = append(removed, m)
		}
	}
	if len(removed) == 0 || remove(now, removed...) == nil {
		return
	}

	// The removal could not be written. Postpone the expired deadlines to retry it later.
	for _, m := range removed {
		for _, deadline := range m.Timers().deadlines() {
			if hasPassed(*deadline) {
				*deadline = now + RemovalRetryMS
			}
		}
	}
}

// ShiftDeadlines adds deltaMS to each deadline that is set.
func ShiftDeadlines(deltaMS int64, deadlines ...*int64) {
	for _, deadline := range deadlines {
		if *deadline != 0 {
			*deadline += deltaMS
		}
	}
}

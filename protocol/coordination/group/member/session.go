package member

import (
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

// Session is the session timer of a consumer, share or streams group member.
type Session struct {
	ExpiresAt        int64 // session deadline in Unix milliseconds
	SessionMS        int64
	PendingResponses int // responses awaiting a commit; the session does not expire meanwhile
}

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

// DescribeExpiry returns the log details of the session's member, which is being removed at now.
func (s *Session) DescribeExpiry(now int64, id, clientID, clientHost string) offsets.ExpiredMember {
	return offsets.ExpiredMember{
		ID: id, ClientID: clientID, ClientHost: clientHost, SessionExpired: s.ExpiresAt <= now, SessionMS: s.SessionMS,
	}
}

// PostponeExpired moves each expired deadline to now plus RemovalRetryMS after a failed member
// removal.
func PostponeExpired(now int64, deadlines ...*int64) {
	for _, deadline := range deadlines {
		if *deadline != 0 && *deadline <= now {
			*deadline = now + RemovalRetryMS
		}
	}
}

// RenewThroughCommit renews the session now and again when a deferred response is sent.
// otherDeadline, if non-nil, is another member deadline that is suspended until then.
func (s *Session) RenewThroughCommit(now int64, g *offsets.Group, otherDeadline *int64) {
	s.renew(now)

	onCommit := func(now int64) int64 {
		s.PendingResponses--
		s.renew(now)
		if otherDeadline != nil {
			return coordination.EarlierDeadline(s.ExpiresAt, *otherDeadline)
		}
		return s.ExpiresAt
	}
	if g.OnCommit(onCommit) {
		s.PendingResponses++
	}
}

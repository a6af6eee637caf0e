package coordination

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// StateMachine holds the coordinator state of one internal topic partition. Implementations add
// request handlers that accept the current time and a Reply. Uncommitted provides the last five
// methods.
//
// The host calls Replay for every record, then OnLoaded. It must collect the writes of subsequent
// calls with TakeWrites. No method may be called after Abandon.
type StateMachine interface {
	// Replay applies a committed record, in log order. If the record is malformed, it applies any
	// part that is safe to use and returns an error. Replay can continue after an error.
	Replay(producer Producer, r Record) error
	// OnLoaded is called after the last Replay. It initializes volatile state, such as session
	// timers.
	OnLoaded(now int64)
	// Expire handles all deadlines up to now.
	Expire(now int64)
	// NextDeadline returns the time at which Expire must be called, or 0 if there is no deadline.
	NextDeadline() int64
	// ShiftDeadlines moves all deadlines by deltaMS after a clock jump, preserving their remaining
	// durations.
	ShiftDeadlines(deltaMS int64)
	// ApplyRetention deletes expired state. It is called periodically with cluster time, which does
	// not depend on a single node's clock (ADR 12). It returns true if it stopped at its limit of
	// deletions per call. The host then calls it again without waiting for the next period.
	ApplyRetention(now int64) (more bool)
	// Abandon fails all pending requests with cause, a result of TranslateAppendError, and releases
	// all memory.
	Abandon(cause *kerr.Error)

	// SetReadOnly sets whether the log is unavailable for writes. While it is, requests that need a
	// write are rejected before they change any state.
	SetReadOnly(on bool)
	// SetLeadershipCheck installs a check for responses that do not depend on an uncommitted write.
	// check must call done with nil after confirming that this instance was the coordinator when
	// check was called, or with the error for the client. If check is nil, such responses are sent
	// immediately.
	SetLeadershipCheck(check func(done func(*kerr.Error)))
	// TakeWrites returns the writes created since the last call, in append order.
	TakeWrites() []*Write
	// Committed marks the oldest n outstanding writes returned by TakeWrites as committed.
	Committed(now int64, n int)
}

// Reply sends the response to a request.
type Reply func(kmsg.Response)

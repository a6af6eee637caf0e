package coordination

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Uncommitted tracks applied but uncommitted writes and the responses that depend on them. State
// machines embed it. The zero value is ready for use.
//
// A coordinator applies a write when it creates it, before the write commits. Applying it only at
// commit would hide it from the requests in between: expiration could, for example, delete an
// offset that was being committed. The price is that the state in memory may never become durable,
// so clients must not see it yet.
//
// Each response therefore waits for the latest write to its key. Writes commit in order, so this
// covers all earlier writes, and requests for other keys are not delayed. If a write fails, Abandon
// fails all waiting responses, and the host rebuilds the state from the log (ADR 18).
type Uncommitted struct {
	writes          []*Write          // oldest first
	inFlight        int               // number of writes already returned by TakeWrites
	lastWriteByKey  map[string]*Write // latest uncommitted write for each key
	readOnly        bool
	checkLeadership func(done func(*kerr.Error)) // nil if no check is required
}

// commitCallback holds the functions to call when a write commits or fails.
type commitCallback struct {
	done func(now int64)
	fail func(*kerr.Error)
}

// enqueueWrite queues an applied write for appending.
func (u *Uncommitted) enqueueWrite(w *Write) {
	if u.lastWriteByKey == nil {
		u.lastWriteByKey = make(map[string]*Write)
	}
	u.writes = append(u.writes, w)
	u.lastWriteByKey[w.key] = w
}

// AddAffectedKeys makes responses for keys also wait for the latest write. It must be called
// directly after the Write that affects those keys.
func (u *Uncommitted) AddAffectedKeys(keys ...string) {
	w := u.writes[len(u.writes)-1]
	w.extraKeys = append(w.extraKeys, keys...)
	for _, key := range keys {
		u.lastWriteByKey[key] = w
	}
}

// TakeWrites implements StateMachine.
func (u *Uncommitted) TakeWrites() []*Write {
	w := u.writes[u.inFlight:]
	u.inFlight = len(u.writes)
	return w
}

// Committed implements StateMachine.
func (u *Uncommitted) Committed(now int64, n int) {
	if n > u.inFlight {
		panic("coordination: committed count exceeds the number of in-flight writes")
	}

	done := u.writes[:n]
	u.writes = slices.Clone(u.writes[n:])
	u.inFlight = u.inFlight - n

	for _, w := range done {
		u.untrackWrite(w)
		for _, callback := range w.callbacks {
			callback.done(now)
		}
	}
}

// untrackWrite removes a committed write from lastWriteByKey.
func (u *Uncommitted) untrackWrite(w *Write) {
	if u.lastWriteByKey[w.key] == w {
		delete(u.lastWriteByKey, w.key)
	}
	for _, key := range w.extraKeys {
		if u.lastWriteByKey[key] == w {
			delete(u.lastWriteByKey, key)
		}
	}
}

// SetReadOnly implements StateMachine.
func (u *Uncommitted) SetReadOnly(on bool) { u.readOnly = on }

// SetLeadershipCheck implements StateMachine.
func (u *Uncommitted) SetLeadershipCheck(check func(done func(*kerr.Error))) {
	u.checkLeadership = check
}

// Writable reports whether the log accepts writes.
func (u *Uncommitted) Writable() bool { return !u.readOnly }

// Abandon fails all deferred responses with cause. StateMachine.Abandon must call it before failing
// its own waiters, so that their responses are sent immediately.
func (u *Uncommitted) Abandon(cause *kerr.Error) {
	writes := u.writes
	u.writes = nil
	u.inFlight = 0
	u.lastWriteByKey = nil
	u.checkLeadership = nil

	for _, w := range writes {
		for _, callback := range w.callbacks {
			callback.fail(cause)
		}
	}
}

// AfterCommit calls done with nil once all current writes for key are committed, or with the client
// error on failure. Without pending writes, it calls done immediately, or after the leadership
// check if one is set.
func (u *Uncommitted) AfterCommit(key string, done func(*kerr.Error)) {
	u.afterWrite(u.lastWriteByKey[key], done)
}

// AfterCommitAll is like AfterCommit but waits for the writes of all keys.
func (u *Uncommitted) AfterCommitAll(done func(*kerr.Error)) {
	var last *Write
	if n := len(u.writes); n > 0 {
		last = u.writes[n-1]
	}
	u.afterWrite(last, done)
}

// afterWrite calls done when w commits or fails. If w is nil, it waits only for the leadership
// check, if any.
func (u *Uncommitted) afterWrite(w *Write, done func(*kerr.Error)) {
	switch {
	case w != nil:
		w.callbacks = append(w.callbacks, commitCallback{done: func(int64) { done(nil) }, fail: done})
	case u.checkLeadership != nil:
		u.checkLeadership(done)
	default:
		done(nil)
	}
}

// DeferReply wraps reply to delay the response until the pending writes for key commit. On failure,
// it sends the result of errorResponse instead.
func (u *Uncommitted) DeferReply(key string, reply Reply, errorResponse func(*kerr.Error) kmsg.Response) Reply {
	return func(r kmsg.Response) {
		u.AfterCommit(key, func(err *kerr.Error) {
			if err != nil {
				r = errorResponse(err)
			}
			reply(r)
		})
	}
}

// OnCommit schedules done to run when the pending writes for key commit; it does not run if they
// fail. If there are no pending writes, OnCommit returns false and never calls done.
func (u *Uncommitted) OnCommit(key string, done func(now int64)) bool {
	w := u.lastWriteByKey[key]
	if w != nil {
		w.callbacks = append(w.callbacks, commitCallback{done: done, fail: func(*kerr.Error) {}})
	}
	return w != nil
}

package replica

import (
	"sync/atomic"
	"time"

	"github.com/troupe-mq/troupe/actors/monitoring/latency"
	"github.com/troupe-mq/troupe/actors/monitoring/tracing"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination/txn"
	"github.com/troupe-mq/troupe/protocol/lag"
	"github.com/troupe-mq/troupe/raft/partition"
	"github.com/troupe-mq/troupe/storage"
)

// AppendResult is the outcome of an AppendRequest.
type AppendResult struct {
	// Err is nil if the records are committed. After NOT_LEADER_OR_FOLLOWER the outcome may be
	// unknown: the records may still be committed by the next leader.
	Err *protocol.Error
	// BaseOffset is the offset of the first record. For a duplicate idempotent batch, it is the
	// original offset.
	BaseOffset int64
	// LogAppendTime is in Unix milliseconds, or -1 if the topic uses CreateTime.
	LogAppendTime int64
	// LogStart is the log start offset.
	LogStart int64
}

// AppendRequest requests that the leader append record batches.
type AppendRequest struct {
	// Batches contains concatenated magic 2 record batches. The caller must validate lengths, CRCs
	// and counts. The actor may modify the base offset, epoch and append time, and copies the data
	// before calling Done.
	Batches []byte
	// Epoch is the expected leader epoch, or -1 for any. A mismatch returns NOT_LEADER_OR_FOLLOWER.
	Epoch int32
	// ExpectedEnd, if not nil, makes the append conditional on the log end offset, which includes
	// uncommitted records. A mismatch returns ErrUnexpectedEnd.
	ExpectedEnd *int64
	// Rejection, if set, fails the request unless it is an idempotent producer's retry of a batch that
	// is already in the log. Nothing is appended in either case.
	Rejection *protocol.Error
	// MayFollowRejection is passed to partition.StageOptions.
	MayFollowRejection bool
	// MinISR is the number of voters that must have fsynced the records before the request succeeds. A
	// majority is always required. If the ISR becomes smaller during the wait, the request fails with
	// NOT_ENOUGH_REPLICAS_AFTER_APPEND.
	MinISR int
	// OnCommitted, if set, is called by the actor when the records are committed, before any wait for
	// MinISR and before Done. It must not block.
	OnCommitted func()
	// UseLogAppendTime replaces record timestamps with the leader's time
	// (message.timestamp.type=LogAppendTime).
	UseLogAppendTime bool
	// Transaction is the request sent to the coordinator before the first batch of a transaction is
	// appended. Coordinators omit it for their own writes.
	Transaction *txn.JoinRequest
	// From identifies the client. The zero value represents the node itself.
	From authz.Client
	// Admin is set if the client is a super user, which has a reserve of producer state.
	Admin bool
	// Done is called exactly once by the actor, on commit or failure. It must not block.
	Done func(AppendResult)

	// Trace is set for a batch that is traced.
	Trace *tracing.RequestTrace

	sent latency.Timestamp
}

// Trim requests that the leader advance the log start offset to Offset, for DeleteRecords or
// retention. An Offset of -1 means the high watermark.
type Trim struct {
	Offset int64
	// Done is called exactly once with the new log start when the trim is committed. It must not
	// block.
	Done func(logStart int64, err *protocol.Error)
}

// Mailbox enqueues a request or control message for a replica actor.
type Mailbox func(message any)

// Ref is a handle to a running local replica. It is safe for concurrent use.
type Ref struct {
	RaftGroup     storage.RaftGroupID
	Replica       storage.ReplicaID
	FinalCounters *FinalCounters

	send               Mailbox
	members            atomic.Pointer[Members]
	fetched            atomic.Uint64 // bytes returned to consumers
	fetchesOfDeleted   atomic.Uint64 // consumer fetches below the log start
	lastFetchOfDeleted atomic.Int64  // Unix milliseconds
	membership         atomic.Pointer[Membership]
	bytes              atomic.Int64
	idle               atomic.Pointer[idleState]
	lastIdle           *idleState // accessed only by StayedIdle
	transferring       atomic.Bool
	leaderLostAt       atomic.Int64 // see LeaderLostAt; Unix milliseconds
	startDelay         atomic.Int32 // remaining ticks of Options.StartDelayTicks
	permit             electionPermit
	health             HealthSource
	stalled            atomic.Bool
	confirmed          atomic.Bool
	committed          atomic.Uint64
	followerReads      followerReadTracker
	published          publishedStatus
	viewPublisher
}

// Members returns the replicas of the Raft group, preferred leader first. The result is read-only.
func (r *Ref) Members() Members { return *r.members.Load() }

// IsConfirmed reports whether the replica is in service and, since it was opened, has won an election
// or shown a leader that it still has all entries that it acknowledged to that leader.
func (r *Ref) IsConfirmed() bool { return r.confirmed.Load() }

// CommittedOnDisk returns a recent result of raft.Replica.CommittedOnDisk.
func (r *Ref) CommittedOnDisk() uint64 { return r.committed.Load() }

// NeedsEveryTick reports whether ticks must be delivered individually, because the replica holds an
// election permit or is transferring leadership.
func (r *Ref) NeedsEveryTick() bool {
	isElecting := r.holdsPermit() && r.View().Leader == 0
	return isElecting || r.IsTransferringLeadership()
}

// IsTransferringLeadership reports whether a leadership transfer is in progress.
func (r *Ref) IsTransferringLeadership() bool { return r.transferring.Load() }

// AddFetchedBytes counts bytes returned to consumers.
func (r *Ref) AddFetchedBytes(bytes int) { r.fetched.Add(uint64(bytes)) }

// CountFetchOfDeleted counts a consumer's fetch whose position is the given number of offsets below
// the log start, unless they may all be transaction markers.
func (r *Ref) CountFetchOfDeleted(now time.Time, offsets int64) {
	if offsets > lag.MaxMarkers {
		r.lastFetchOfDeleted.Store(now.UnixMilli())
		r.fetchesOfDeleted.Add(1)
	}
}

// FetchesOfDeleted returns the number of counted fetches and the time of the last one, or zeros.
func (r *Ref) FetchesOfDeleted() (n uint64, last time.Time) {
	if n = r.fetchesOfDeleted.Load(); n > 0 {
		last = time.UnixMilli(r.lastFetchOfDeleted.Load())
	}
	return n, last
}

// Membership returns the replica's published Raft membership. The result is read-only.
func (r *Ref) Membership() *Membership { return r.membership.Load() }

// Bytes returns the approximate log size.
func (r *Ref) Bytes() int64 { return r.bytes.Load() }

// Append sends records to the actor. It never blocks.
func (r *Ref) Append(p *AppendRequest) {
	p.sent = latency.Now()
	r.send(p)
}

// NotifyRejected reports batches that failed with a retriable error before reaching the actor, so
// that the producer's later batches cannot overtake them. Call it before responding to the client.
// It never blocks.
func (r *Ref) NotifyRejected(batches []byte) {
	if t, ok := partition.NewRejectedBatch(batches); ok {
		r.send(&t)
	}
}

// Trim sends a trim to the actor. It never blocks.
func (r *Ref) Trim(p *Trim) { r.send(p) }

// Command sends a command to the metadata replica. It never blocks.
func (r *Ref) Command(c *Command) { r.send(c) }

// Send sends a message, such as Step, Tick or NodeDown, to the actor. It never blocks.
func (r *Ref) Send(message any) { r.send(message) }

// followerReadTracker tracks consumer reads from a follower. A follower with active consumers
// requests immediate commit notifications from its leader.
type followerReadTracker struct {
	readSinceTick atomic.Bool
	lastReadTick  uint64 // 0 if never read; owned by the actor
}

// followerReadExpiryTicks is the period after its last read during which a consumer is considered
// active.
const followerReadExpiryTicks = 100

// RecordFollowerRead records a consumer read from a non-leader replica.
func (r *Ref) RecordFollowerRead() {
	if !r.followerReads.readSinceTick.Load() {
		r.followerReads.readSinceTick.Store(true)
	}
}

func (t *followerReadTracker) tick(ticks uint64) {
	if t.readSinceTick.Swap(false) {
		t.lastReadTick = ticks
	}
}

func (t *followerReadTracker) wasReadRecently(ticks uint64) bool {
	if t.readSinceTick.Load() {
		return true
	}
	return t.lastReadTick != 0 && ticks-t.lastReadTick < followerReadExpiryTicks
}

// LeaderLostAt returns the time at which the replica's view last changed from a known leader to
// none, or the Unix epoch if it never did.
func (r *Ref) LeaderLostAt() time.Time { return time.UnixMilli(r.leaderLostAt.Load()) }

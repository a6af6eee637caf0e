package replica

import (
	"sync/atomic"

	"github.com/troupe-mq/troupe/actors/instrument/latency"
	"github.com/troupe-mq/troupe/actors/instrument/tracing"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/txn"
	"github.com/troupe-mq/troupe/raft/partition"
	"github.com/troupe-mq/troupe/storage"
)

// Appended tells how a proposal ended.
type Appended struct {
	// Err is nil if the records are committed. After NOT_LEADER_OR_FOLLOWER the outcome may be
	// unknown: the records may still be committed by the next leader.
	Err *protocol.Error
	// BaseOffset is the offset of the first record; for a repetition of an idempotent batch, that of
	// the original.
	BaseOffset int64
	// LogAppendTime is in ms since the epoch, -1 unless the topic stamps it.
	LogAppendTime int64
	// LogStart is the first offset kept.
	LogStart int64
}

// Records asks the leader to append record batches.
type Records struct {
	// Batches holds whole record batches of magic 2 back to back, checked by the caller (lengths, CRC,
	// counts). They are copied before Done is called; the actor may write into them (base offset,
	// epoch, append time).
	Batches []byte
	// Epoch is the leader epoch that the caller expects, or -1. Another epoch answers
	// NOT_LEADER_OR_FOLLOWER.
	Epoch int32
	// StampTime makes the leader's clock the records' timestamp
	// (message.timestamp.type=LogAppendTime).
	StampTime bool
	// Transaction is, for a batch of a producer's transaction, what its coordinator is asked before
	// the first one is appended. Coordinators leave it out of what they append themselves.
	Transaction *txn.Join
	// From is who brings the records; the zero value is the node itself.
	From authz.Client
	// Done is called exactly once, on the actor's turn when all is committed or known to fail. It must
	// not block.
	Done func(Appended)

	// Trace is set for a batch that is traced.
	Trace *tracing.RequestTrace

	sent latency.Timestamp
}

// Trim asks the leader to move the log's start to Offset (DeleteRecords, retention). -1 is the high
// watermark.
type Trim struct {
	Offset int64
	// Done is called exactly once with the new log start when the trim is committed. It must not
	// block.
	Done func(logStart int64, err *protocol.Error)
}

// Mailbox receives what is sent to a replica actor: *Records, *Trim and the node's own messages.
type Mailbox func(message any)

// Ref is the handle of a running replica on this node. Safe for any number of goroutines.
type Ref struct {
	RaftGroup storage.RaftGroupID
	Replica   storage.ReplicaID
	Total     *FinalCounters

	send       Mailbox
	members    atomic.Pointer[Members]
	fetched    atomic.Uint64 // bytes handed out to consumers
	membership atomic.Pointer[Membership]
	bytes      atomic.Int64
	idle       atomic.Pointer[idleState]
	rested     *idleState // when Rested was called last; its caller's
	hurries    atomic.Bool
	consulted  consulted
	views
}

// Members are the shard's replicas, the preferred leader first. Not to be changed.
func (r *Ref) Members() Members { return *r.members.Load() }

// Hurries reports whether the replica should be told of every tick: it has no leader, or hands
// leadership over.
func (r *Ref) Hurries() bool { return r.View().Leader == 0 || r.HandsOver() }

// HandsOver reports whether the replica hands leadership over.
func (r *Ref) HandsOver() bool { return r.hurries.Load() }

// Fetched counts bytes that were handed out to consumers.
func (r *Ref) Fetched(bytes int) { r.fetched.Add(uint64(bytes)) }

// Group is how the shard's members are as this replica knows it. Not to be changed.
func (r *Ref) Membership() *Membership { return r.membership.Load() }

// Bytes is about how large the partition's log is.
func (r *Ref) Bytes() int64 { return r.bytes.Load() }

// Append sends records to the actor. It never blocks.
func (r *Ref) Append(p *Records) {
	p.sent = latency.Now()
	r.send(p)
}

// TurnAway tells the actor of records that were refused in front of it, for now: what their
// producer sent behind them is not to overtake them. To be called before the client has its answer.
// It never blocks.
func (r *Ref) TurnAway(batches []byte) {
	if t, ok := partition.FirstOf(batches); ok {
		r.send(&t)
	}
}

// Trim sends a trim to the actor. It never blocks.
func (r *Ref) Trim(p *Trim) { r.send(p) }

// Command sends a command to the actor of __meta. It never blocks.
func (r *Ref) Command(c *Command) { r.send(c) }

// Send sends one of the node's own messages (Step, Tick, Down, …) to the actor. It never blocks.
func (r *Ref) Send(message any) { r.send(message) }

// consulted is when consumers read of a replica that follows. It is to hear at once then of what is
// committed, and has its leader know.
type consulted struct {
	now  atomic.Bool // since the last tick
	last uint64      // the tick before which they did last, 0 if never; the actor's
}

// consultedTicks is for how many ticks a consumer that does not come back is still counted with.
const consultedTicks = 100

// Consulted tells that a consumer reads of the replica while another one leads.
func (r *Ref) Consulted() {
	if !r.consulted.now.Load() {
		r.consulted.now.Store(true)
	}
}

func (c *consulted) tick(ticks uint64) {
	if c.now.Swap(false) {
		c.last = ticks
	}
}

func (c *consulted) lately(ticks uint64) bool {
	return c.now.Load() || c.last != 0 && ticks-c.last < consultedTicks
}

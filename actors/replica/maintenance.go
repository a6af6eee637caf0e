package replica

import (
	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/partition"
)

// Maintain requests that the leader evaluate the topic's retention and compaction policy.
type Maintain struct {
	Policy           partition.Policy
	Now              int64 // Unix milliseconds, or 0 if the cluster time is unknown
	EnforceRetention bool  // propose a trim if time or size retention is exceeded
	// Expiration is the idle producer expiration time, in milliseconds. If EnforceRetention is set,
	// the leader appends a clock entry when due, which expires producers. The time is shortened
	// while the partition has too many producers.
	Expiration int64
	// Expired is the result of the search that an earlier MaintenanceResult requested, if any.
	Expired partition.ExpiryRange
	// Done is called exactly once. It must not block.
	Done func(MaintenanceResult)
}

// MaintenanceResult is the outcome of a Maintain request.
type MaintenanceResult struct {
	Err           *protocol.Error // set if the replica is not the leader
	Compaction    partition.CompactionPlan
	CompactionDue bool  // the caller should run Compaction
	NewLogStart   int64 // offset of the staged trim, or -1
	Epoch         int32
	Search        partition.ExpiryRange
	SearchDue     bool // the caller should pass Search to View.FindExpired
}

// PreviewRetention requests that the leader evaluate a retention policy without applying it.
type PreviewRetention struct {
	Policy  partition.Policy
	Now     int64                 // Unix milliseconds
	Expired partition.ExpiryRange // see Maintain
	// Done is called exactly once. It must not block.
	Done func(partition.RetentionPreview, *protocol.Error)
}

func (r *PreviewRetention) stage(c *partitionHandler) {
	r.Done(c.machine.PreviewRetention(r.Policy, r.Now, r.Expired), nil)
}

func (r *PreviewRetention) reject(cause *protocol.Error) { r.Done(partition.RetentionPreview{}, cause) }

// AppendCompacted requests that the leader append an entry produced by log compaction.
type AppendCompacted struct {
	Entry []byte // must not be modified after sending
	Epoch int32  // leader epoch at the start of the compaction; must still be current
	// Done is called exactly once, when the entry is applied or this leader can no longer apply it.
	// It must not block.
	Done func(*protocol.Error)
}

// ReleaseEntries requests that the leader make the entries up to Index reclaimable on all replicas.
// Index must come from ObsoleteIndex of one of the replica's views. There is no response.
type ReleaseEntries struct{ Index uint64 }

func (m *ReleaseEntries) stage(c *partitionHandler) { c.machine.StageRelease(m.Index) }

func (*ReleaseEntries) reject(*protocol.Error) {}

// leaderRequest is a request that is queued until the leader builds its next proposal.
type leaderRequest interface {
	actors.Request
	stage(*partitionHandler)
	reject(*protocol.Error)
}

func (r *AppendRequest) stage(c *partitionHandler) {
	if r.Transaction != nil {
		deferred := c.deferUntilVerified(r)
		if deferred {
			return
		}
	}
	c.stageRecords(r)
}

func (r *AppendRequest) reject(cause *protocol.Error) {
	r.Done(AppendResult{Err: cause, BaseOffset: -1, LogAppendTime: -1, LogStart: -1})
}

func (t *Trim) stage(c *partitionHandler) { c.stageTrim(t) }

func (t *Trim) reject(cause *protocol.Error) { t.Done(-1, cause) }

func (m *Maintain) reject(cause *protocol.Error) {
	m.Done(MaintenanceResult{Err: cause, NewLogStart: -1})
}

func (m *Maintain) stage(p *partitionHandler) {
	result := MaintenanceResult{NewLogStart: -1, Epoch: p.epoch}
	result.Search, result.SearchDue = p.machine.PlanExpirySearch(m.Policy, m.Now)

	newStart := p.machine.RetentionStartOffsetWith(m.Policy, m.Now, m.Expired)
	if m.EnforceRetention && newStart > p.machine.Start() {
		if _, _, err := p.machine.StageTrim(newStart); err == nil {
			result.NewLogStart = newStart
		}
	}

	if m.EnforceRetention && m.Expiration > 0 {
		producerLimit := p.producers.partitionLimit(&p.producerUsage)
		expiration := p.machine.ProducerExpiration(m.Now, m.Expiration, producerLimit)
		if p.machine.ClockDue(m.Now, expiration) {
			p.machine.StageClock(m.Now, expiration)
		}
	}

	policy := m.Policy
	// Unlike Kafka, roll a log that has received no records for segment.ms. A mirror must retain the
	// active segment of its source.
	quietMillis := p.quiet.observe(p.machine.HighWatermark(), m.Now)
	if quietMillis > policy.SegmentMS && !p.machine.ImportState().ReadOnly() {
		policy.SegmentBytes = 0
	}
	result.Compaction, result.CompactionDue = p.machine.PlanCompaction(policy, m.Now)

	m.Done(result)
}

// quietPeriod measures the time without appends by the clock, which record timestamps need not follow.
type quietPeriod struct {
	end   int64 // high watermark at the last observation
	since int64 // time at which end was first observed, in Unix milliseconds
}

// observe records the high watermark and returns the milliseconds for which it has not changed.
// now is 0 if the cluster time is unknown.
func (q *quietPeriod) observe(end, now int64) int64 {
	if now == 0 {
		return 0
	}
	if end != q.end {
		q.end = end
		q.since = now
	}
	return now - q.since
}

// pendingCompactionEntry is a compaction, import or remote log entry that is staged but not
// applied.
type pendingCompactionEntry struct {
	position int    // within its proposal
	index    uint64 // log index, or 0 until proposed
	done     func(*protocol.Error)
}

func (a *AppendCompacted) reject(cause *protocol.Error) { a.Done(cause) }

func (a *AppendCompacted) stage(c *partitionHandler) {
	if a.Epoch != c.epoch {
		a.reject(notLeader(0))
		return
	}

	at, err := c.machine.StageEntry(a.Entry)
	if err != nil {
		a.reject(notLeader(0))
		return
	}

	c.compactionEntries = append(c.compactionEntries, pendingCompactionEntry{position: at, done: a.Done})
}

// assignCompactionIndexes sets the log indexes of the compaction entries in the proposal that
// starts at first.
func (p *partitionHandler) assignCompactionIndexes(first uint64) {
	for i := range p.compactionEntries {
		if k := &p.compactionEntries[i]; k.index == 0 {
			k.index = first + uint64(k.position)
		}
	}
}

// completeCompactionEntries completes the AppendCompacted requests through index applied.
func (p *partitionHandler) completeCompactionEntries(applied uint64) {
	for len(p.compactionEntries) > 0 {
		oldest := p.compactionEntries[0]
		isApplied := oldest.index > 0 && oldest.index <= applied
		if !isApplied {
			return
		}

		oldest.done(nil)
		p.compactionEntries = p.compactionEntries[1:]
	}
}

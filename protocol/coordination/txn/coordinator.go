package txn

import (
	"cmp"
	"container/list"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/fairshare"
)

// Config configures a transaction coordinator.
type Config struct {
	MaxTimeoutMS int32 // transaction.max.timeout.ms
	ExpirationMS int64 // transactional.id.expiration.ms
	// ExpirationIntervalMS is the minimum interval between scans for expired IDs.
	ExpirationIntervalMS int64
	// NextProducerID allocates a unique producer ID. It returns false if no ID is currently
	// available.
	NextProducerID func() (int64, bool)
	// Budget limits the memory used by transaction state. Nil means unlimited.
	Budget coordination.Budget
}

// Coordinator manages the transactions of one __transaction_state partition. It implements
// coordination.StateMachine.
type Coordinator struct {
	coordination.Uncommitted
	writer             coordination.Writer
	memory             coordination.Account
	config             Config
	transactions       map[string]*transaction
	open               map[string]*transaction // incomplete transactions, by transactional ID
	deadlines          deadlineHeap
	waiters            waitQueue
	pause              commitPause
	pendingMarkers     []*PendingMarkers
	evictable          evictionIndex
	partitionBytes     int64 // memory used by the partition lists of all transactions
	lastExpirationScan int64 // time of the last complete scan for expired IDs, or 0
}

// transaction holds the persisted and volatile state of a transactional ID.
type transaction struct {
	id string
	*txnMetadata
	// deadline is the abort time of an ongoing transaction. In a prepare state, it is the time to
	// retry writing the completion record, or 0.
	deadline  int64
	heapIndex int // index in the deadline heap, or None
	// lruList and lruElement locate the ID in evictionLists. They are nil if it is not evictable.
	lruList    *list.List
	lruElement *list.Element
	lruOwner   fairshare.ID // key of lruList in evictionIndex
	// cause is the reason for ending the transaction. It is lost on coordinator failover.
	cause EndCause
	// markers is the latest marker request issued to the host. It is cleared on completion.
	markers *PendingMarkers
}

// New returns an empty coordinator.
func New(config Config) *Coordinator {
	c := &Coordinator{
		config:       config,
		memory:       coordination.NewAccount(config.Budget),
		transactions: make(map[string]*transaction),
		evictable:    make(evictionIndex),
		open:         make(map[string]*transaction),
	}
	c.writer = coordination.NewWriter(&c.Uncommitted, &c.memory, c.decode, 0)
	return c
}

// LargestKey returns the transactional ID that uses the most memory.
func (c *Coordinator) LargestKey() (key string, bytes int64) { return c.memory.LargestKey() }

// RunAs calls f and attributes the memory that it allocates to caller.
func (c *Coordinator) RunAs(caller fairshare.Tenant, f func()) { c.memory.RunAs(caller, f) }

// Replay implements coordination.StateMachine.
func (c *Coordinator) Replay(producer coordination.Producer, r coordination.Record) error {
	return c.writer.Replay(producer, r)
}

// OnLoaded implements coordination.StateMachine. It resends the markers of prepared transactions
// and caps other deadlines at now plus the timeout, in case the previous coordinator's clock was
// ahead.
func (c *Coordinator) OnLoaded(now int64) {
	for _, id := range slices.Sorted(maps.Keys(c.open)) {
		if t := c.open[id]; t.isPrepared() {
			c.pendingMarkers = append(c.pendingMarkers, t.newPendingMarkers())
		} else {
			c.deadlines.set(t, min(t.deadline, now+int64(t.timeoutMS)))
		}
	}
}

// Abandon implements coordination.StateMachine.
func (c *Coordinator) Abandon(cause *kerr.Error) {
	c.Uncommitted.Abandon(cause)
	c.waiters.failAll(cause)
	c.pendingMarkers = nil
	c.memory.Close()
}

// setMetadata replaces the metadata of id and updates the indexes and memory usage. Nil metadata
// deletes the ID.
func (c *Coordinator) setMetadata(id string, metadata *txnMetadata) {
	t := c.transactions[id]
	switch {
	case t == nil && metadata == nil:
		return
	case t == nil:
		t = &transaction{id: id, txnMetadata: metadata, heapIndex: None}
		c.transactions[id] = t
		c.chargeMemory(t, 1)
	case metadata == nil:
		c.deadlines.set(t, 0)
		c.evictable.remove(t)
		delete(c.transactions, id)
		delete(c.open, id)
		c.chargeMemory(t, -1)
		return
	}

	keepDeadline := t.heapIndex != None && t.state == ongoing // the deadline may already be adjusted to this clock
	before := t.partitionBytes()
	t.txnMetadata = metadata
	growth := t.partitionBytes() - before
	c.memory.Charge(id, growth)
	c.partitionBytes += growth

	delete(c.open, id)
	if !metadata.isIdle() {
		c.open[id] = t
	}
	c.evictable.update(t, c.memory.Owner(id))

	switch {
	case metadata.state != ongoing:
		c.deadlines.set(t, 0)
	case !keepDeadline:
		c.deadlines.set(t, metadata.startTime+int64(metadata.timeoutMS))
	}
}

// chargeMemory charges the memory of t if sign is 1 and releases it if sign is -1.
func (c *Coordinator) chargeMemory(t *transaction, sign int64) {
	c.memory.Charge(t.id, sign*t.memoryBytes())
	c.partitionBytes += sign * t.partitionBytes()
}

// writeMetadata applies and logs new metadata for id. On error, the state is unchanged.
func (c *Coordinator) writeMetadata(id string, metadata *txnMetadata) *kerr.Error {
	return c.writer.Write(id, []coordination.Record{metadata.encodeRecord(id)})
}

// ShiftDeadlines implements coordination.StateMachine.
func (c *Coordinator) ShiftDeadlines(deltaMS int64) {
	for _, t := range c.deadlines {
		t.deadline += deltaMS // a uniform shift preserves heap order
	}
	c.waiters.shiftDeadlines(deltaMS)
	if c.pause.token != "" {
		c.pause.deadline += deltaMS
	}
}

// NextDeadline implements coordination.StateMachine.
func (c *Coordinator) NextDeadline() int64 {
	next := c.waiters.nextDeadline()
	if len(c.deadlines) > 0 && (next == 0 || c.deadlines[0].deadline < next) {
		next = c.deadlines[0].deadline
	}
	if c.pause.token != "" && (next == 0 || c.pause.deadline < next) {
		next = c.pause.deadline
	}
	return next
}

// retryBackoffMS is the retry delay after a log write or producer ID allocation fails.
const retryBackoffMS = 1000

// Expire implements coordination.StateMachine. It aborts timed-out transactions, retries completion
// writes and expires waiting requests.
func (c *Coordinator) Expire(now int64) {
	if c.pause.deadline <= now {
		c.ResumeCommits(now, c.pause.token)
	}

	for len(c.deadlines) > 0 && c.deadlines[0].deadline <= now {
		t := c.deadlines[0]
		var err *kerr.Error
		if t.isPrepared() {
			err = c.completeTxn(now, t)
		} else {
			// The producer has no successor, so record its epoch as the last epoch. Its commit then
			// fails, but it can still reinitialize or, in protocol V2, abort.
			err = c.abortAndFence(now, t, t.epoch, CauseTimeout)
		}
		if err != nil {
			c.deadlines.set(t, now+retryBackoffMS)
		}
	}

	c.waiters.expire(now)
}

// maxExpirationsPerScan is the maximum number of IDs deleted per ApplyRetention call. The next
// call continues the deletion.
const maxExpirationsPerScan = 10_000

// ApplyRetention implements coordination.StateMachine. It deletes IDs that have no open transaction
// and have not been updated for Config.ExpirationMS.
func (c *Coordinator) ApplyRetention(now int64) (more bool) {
	elapsed := now - c.lastExpirationScan
	scannedRecently := c.lastExpirationScan != 0 && elapsed >= 0 && elapsed < c.config.ExpirationIntervalMS
	if scannedRecently || !c.Writable() {
		return false
	}

	var expired []string
	for id, t := range c.transactions {
		if t.isIdle() && now-t.updateTime >= c.config.ExpirationMS {
			expired = append(expired, id)
		}
	}
	slices.SortFunc(expired, cmp.Compare)

	more = len(expired) > maxExpirationsPerScan
	if !more {
		c.lastExpirationScan = now
	}

	for _, id := range expired[:min(len(expired), maxExpirationsPerScan)] {
		if err := c.writeMetadata(id, nil); err != nil {
			return false // retry in a later scan
		}
	}
	return more
}

package replica

import (
	"sort"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/replica/logreader"
	"github.com/troupe-mq/troupe/actors/tiering/remotecache"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/partition"
	"github.com/troupe-mq/troupe/storage"
)

// partitionHandler is the requestHandler for partitions. It appends record batches and returns
// their offsets.
type partitionHandler struct {
	machine      *partition.Partition
	store        storage.Store
	remoteCache  *remotecache.Cache
	replica      storage.ReplicaID
	tail         logreader.Tail
	last         uint64 // last applied entry
	maxTimestamp int64  // maximum record timestamp in the log
	now          func() int64
	timings      *latencyTracker
	hasDiskSpace func() bool
	traces       *entryTracer

	producers     *ProducerLimiter
	producerUsage producerUsage

	queued            []leaderRequest // received since the last buildEntries
	checks            leadershipChecks
	verifier          txnVerifier
	waiting           []pendingAppend          // staged, sorted by required high watermark
	trims             []pendingTrim            // staged, in order of index once proposed
	compactionEntries []pendingCompactionEntry // staged, in order of index once proposed
	epoch             int32
	isLeader          bool

	records, bytes uint64 // committed while leading
}

// pendingAppend is a request that completes when the high watermark reaches until.
type pendingAppend struct {
	until  int64
	result AppendResult
	done   func(AppendResult)
}

type pendingTrim struct {
	start int64
	done  func(int64, *protocol.Error)
}

func (c *partitionHandler) onRestored(applied uint64) {
	c.last, c.maxTimestamp, c.tail = applied, c.machine.MaxTimestamp(), logreader.Tail{Limit: c.tail.Limit}
}

func (c *partitionHandler) onBecomeLeader(term uint64) {
	c.machine.BecomeLeader(term)
	c.epoch, c.isLeader = int32(term), true
}

func (c *partitionHandler) enqueueRequest(m any) bool {
	switch m := m.(type) {
	case *DescribeProducers:
		m.Done(c.machine.ProducerStates(), nil)
		return true
	case *partition.RejectedBatch:
		c.machine.ExpectRetry(*m)
		return true
	}
	r, ok := m.(leaderRequest)
	if !ok {
		return false
	}
	if r, ok := m.(*AppendRequest); ok {
		c.timings.onRequestDequeued(r)
	}
	c.queued = append(c.queued, r)
	return true
}

func (c *partitionHandler) buildEntries() [][]byte {
	if len(c.queued) == 0 {
		return nil
	}
	for _, m := range c.queued {
		m.stage(c)
	}
	c.queued = nil
	return c.machine.TakeStagedEntries()
}

// stageRecords stages m for the next proposal. On failure it rejects m and returns the error.
func (c *partitionHandler) stageRecords(m *AppendRequest) *protocol.Error {
	if m.Epoch >= 0 && m.Epoch != c.epoch {
		err := notLeader(0)
		m.reject(err)
		return err
	}
	if c.hasDiskSpace != nil && !c.hasDiskSpace() {
		c.machine.RecordRejection(m.Batches)
		m.reject(errDiskFull)
		return errDiskFull
	}
	fresh := m.Transaction != nil && !m.Transaction.VerifyOnly
	at, err := c.producers.stageRecords(c.machine, m,
		partition.StageOptions{AppendTime: c.appendTime(m), RequireSequenceZero: fresh}, &c.producerUsage, c.now)
	if err != nil {
		c.rejectRecords(m, err)
		return err
	}
	done := AppendResult{BaseOffset: at.BaseOffset, LogAppendTime: at.LogAppendTime}
	if at.EndOffset <= c.machine.HighWatermark() {
		done.LogStart = c.machine.Start()
		m.Done(done)
		return nil
	}
	c.awaitCommit(pendingAppend{at.EndOffset, done, m.Done})
	c.traces.onStaged(m, at.BaseOffset, at.EndOffset, c.timings.batchStart)
	return nil
}

// rejectRecords fails m with err. Errors that reset the producer wait for a leadership check.
func (c *partitionHandler) rejectRecords(m *AppendRequest, err *protocol.Error) {
	if m.Transaction != nil {
		err = toProduceError(err)
	}
	result := AppendResult{Err: err, BaseOffset: -1, LogAppendTime: -1, LogStart: c.machine.Start()}
	if resetsProducer(err) {
		c.checks.add(func() { m.Done(result) }, m.reject)
		return
	}
	m.Done(result)
}

func (c *partitionHandler) appendTime(m *AppendRequest) int64 {
	if !m.UseLogAppendTime {
		return -1
	}
	return c.now()
}

// errDiskFull uses an error code that causes clients to refresh metadata and retry, because
// leadership moves to nodes with free space.
var errDiskFull = protocol.Errorf(kerr.KafkaStorageError,
	"disk on this node or on a required follower is nearly full: writes are rejected until space is freed")

// awaitCommit inserts w in order of required high watermark. Only duplicate batches arrive out of
// order.
func (c *partitionHandler) awaitCommit(w pendingAppend) {
	at := len(c.waiting)
	if at > 0 && c.waiting[at-1].until > w.until {
		at = sort.Search(len(c.waiting), func(i int) bool { return c.waiting[i].until > w.until })
	}
	c.waiting = append(c.waiting, pendingAppend{})
	copy(c.waiting[at+1:], c.waiting[at:])
	c.waiting[at] = w
}

func (c *partitionHandler) stageTrim(m *Trim) {
	start, done, err := c.machine.StageTrim(m.Offset)
	if err != nil || done {
		m.Done(start, err)
		return
	}
	c.trims = append(c.trims, pendingTrim{start, m.Done})
}

func (c *partitionHandler) onProposed(first, _ uint64) { c.assignCompactionIndexes(first) }

func (c *partitionHandler) leadershipChecks() *leadershipChecks { return &c.checks }

func (c *partitionHandler) recycleBuffers(entries [][]byte) {
	for _, e := range entries {
		c.machine.Recycle(e)
	}
}

// onProposalDropped fails all staged requests. The next leader may still commit those already in
// the log.
func (c *partitionHandler) onProposalDropped() {
	c.failStaged(notLeader(0))
	c.machine.DiscardStagedEntries()
}

func (c *partitionHandler) onApplied(e raft.Applied) {
	c.last = e.Index
	a := e.Result.(partition.Applied)
	if h, ok := c.tail.Push(e.Index, e.Data, a.Next); ok {
		c.maxTimestamp = h.MaxTimestamp
		c.countCommitted(a.Next-h.BaseOffset, len(e.Data)-partition.HeaderBytes)
	}
	c.tail.Trim(max(c.machine.LocalStart(), c.machine.CompactedRange().Upto))
}

func (c *partitionHandler) sendResponses() {
	next, start, n := c.machine.HighWatermark(), c.machine.Start(), 0
	for ; n < len(c.waiting) && c.waiting[n].until <= next; n++ {
		w := c.waiting[n]
		w.result.LogStart = start
		w.done(w.result)
		c.waiting[n] = pendingAppend{}
	}
	c.waiting = c.waiting[n:]
	for len(c.trims) > 0 && c.trims[0].start <= start {
		c.trims[0].done(start, nil)
		c.trims = c.trims[1:]
	}
	c.completeCompactionEntries(c.last)
}

func (c *partitionHandler) countCommitted(records int64, bytes int) {
	if c.isLeader {
		c.records += uint64(records)
		c.bytes += uint64(bytes)
	}
}

// failPending fails all queued and staged requests and discards leader state.
func (c *partitionHandler) failPending(cause *protocol.Error) {
	for _, m := range c.queued {
		if r, ok := m.(*AppendRequest); ok {
			c.machine.RecordRejection(r.Batches) // this replica may soon lead again
		}
		m.reject(cause)
	}
	c.queued = nil
	c.failStaged(cause)
	if c.isLeader {
		c.machine.BecomeFollower()
		c.isLeader = false
	}
}

func (c *partitionHandler) failStaged(cause *protocol.Error) {
	for _, w := range c.waiting {
		w.done(AppendResult{Err: cause, BaseOffset: -1, LogAppendTime: -1, LogStart: -1})
	}
	for _, t := range c.trims {
		t.done(-1, cause)
	}
	for _, k := range c.compactionEntries {
		k.done(cause)
	}
	c.waiting, c.trims, c.compactionEntries = nil, nil, nil
	for _, j := range c.verifier.pending {
		c.machine.RecordRejection(j.waiting[0].Batches)
	}
	c.verifier.failAll(cause)
	c.checks.failAll(cause)
}

func (c *partitionHandler) fillStatus(s *Status) {
	s.Waiting = len(c.queued) + len(c.waiting) + len(c.trims)
	s.Counts.Records, s.Counts.Bytes = c.records, c.bytes
	s.LogBytes, s.TailBytes = c.machine.Bytes(), c.tail.Bytes()
}

func (c *partitionHandler) onStopped() { c.producers.updateCount(&c.producerUsage, 0) }

func (c *partitionHandler) fillView(v *View, first uint64) {
	c.producers.updateCount(&c.producerUsage, c.machine.Producers())
	v.traced = c.traces.committed
	v.LogStart = c.machine.Start()
	v.HighWatermark = c.machine.HighWatermark()
	v.logEnd = c.machine.End()
	v.LastStable = c.machine.LastStable()
	v.Import = c.machine.ImportState()
	v.OpenTransactions = c.machine.OpenTransactions()
	v.SetSource(logreader.Source{
		Store:            c.store,
		Replica:          c.replica,
		First:            max(first, c.machine.Reclaimable()+1),
		Applied:          c.last,
		LastRecordsIndex: c.machine.LastRecords(),
		Cleaned:          c.machine.CompactedRange(),
		Runs:             c.machine.RetainedRuns(),
		Aborted:          c.machine.Aborted(),
		AbortedFrom:      c.machine.AbortedFrom(),
		Epochs:           c.machine.Epochs(),
		MaxTimestamp:     c.maxTimestamp,
		Written:          c.machine.Written(),
		Counter:          c.timings.metrics,
		Remote:           c.machine.Remote(),
		Cache:            c.remoteCache,
		Waiter:           v.publisher,
	})
	v.SetCaches(&c.tail, &v.publisher.logs)
}

// OpenPartition opens a partition's replica on this node.
func OpenPartition(o Options, spawn Spawner) (*Ref, error) {
	machine := partition.New(partition.Limits{})
	k := &latencyTracker{stages: o.Stages, metrics: o.Metrics}
	t := newEntryTracer(o)
	if o.Now == nil {
		o.Now = func() int64 { return time.Now().UnixMilli() }
	}
	var ref *Ref // assigned before use, because all requests arrive through ref
	ref, err := openActor(o, machine, &partitionHandler{
		machine:      machine,
		store:        o.Store,
		remoteCache:  o.RemoteCache,
		replica:      o.Replica,
		maxTimestamp: -1,
		now:          o.Now,
		timings:      k,
		hasDiskSpace: o.HasDiskSpace,
		traces:       t,
		tail:         logreader.Tail{Limit: o.TailCacheBytes},
		producers:    o.Producers,
		verifier:     txnVerifier{sendRequest: o.VerifyTxn, sendToSelf: func(m any) { ref.send(m) }},
	}, k, t, false, spawn)
	return ref, err
}

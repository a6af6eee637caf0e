package replica

import (
	"sort"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/replica/logreader"
	"github.com/troupe-mq/troupe/actors/replica/remotecache"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/partition"
	"github.com/troupe-mq/troupe/storage"
)

// partitionHandler is the requestHandler for partitions. It appends record batches and returns
// their offsets.
//
// The actor cannot wait for a commit, so a request moves through a series of lists:
//
//  1. It is in queued until the end of the mailbox batch, when Raft has reported the current role.
//  2. Staging checks it and assigns its offsets. It uses the end of the log including uncommitted
//     entries, so a producer's next batch need not wait for the previous one to commit. The request
//     is then in waiting until the high watermark passes its last offset.
//  3. If min.insync.replicas requires more copies than exist at that point, it waits in committed.
//
// A duplicate batch appends nothing, but waits in the same way for the offsets of the original. A
// loss of leadership fails all lists at once. The client cannot tell whether a staged request will
// still commit, and relies on idempotence to retry safely.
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
	recreated     bool // see Options.Recreated

	queued            []leaderRequest // received since the last buildEntries
	checks            leadershipChecks
	verifier          txnVerifier
	waiting           []pendingAppend          // staged, sorted by required high watermark
	committed         minISRWaits              // committed, but with too few copies
	trims             []pendingTrim            // staged, in order of index once proposed
	compactionEntries []pendingCompactionEntry // staged, in order of index once proposed
	epoch             int32
	isLeader          bool
	quiet             quietPeriod

	records, bytes uint64 // committed while leading
}

// pendingAppend is a request that is committed when the high watermark reaches until.
type pendingAppend struct {
	until       int64
	minISR      int    // see AppendRequest
	onCommitted func() // may be nil
	result      AppendResult
	done        func(AppendResult)
}

func (p pendingAppend) fail(cause *protocol.Error) {
	p.done(AppendResult{Err: cause, BaseOffset: -1, LogAppendTime: -1, LogStart: -1})
}

type pendingTrim struct {
	start int64
	done  func(int64, *protocol.Error)
}

func (p *partitionHandler) onRestored(applied uint64) {
	p.last = applied
	p.maxTimestamp = p.machine.MaxTimestamp()
	p.tail = logreader.Tail{Limit: p.tail.Limit}
}

func (p *partitionHandler) onBecomeLeader(term uint64) {
	p.machine.BecomeLeader(term)
	p.epoch = int32(term)
	p.isLeader = true
}

func (p *partitionHandler) enqueueRequest(m any) bool {
	switch m := m.(type) {
	case *DescribeProducers:
		m.Done(p.machine.ProducerStates(), nil)
		return true
	case *partition.RejectedBatch:
		p.machine.ExpectRetry(*m)
		return true
	}

	r, ok := m.(leaderRequest)
	if !ok {
		return false
	}
	if r, ok := m.(*AppendRequest); ok {
		p.timings.onRequestDequeued(r)
	}

	p.queued = append(p.queued, r)
	return true
}

func (p *partitionHandler) buildEntries() [][]byte {
	if len(p.queued) == 0 {
		return nil
	}

	p.machine.ExpireRejectedBatches(p.now)
	for _, m := range p.queued {
		m.stage(p)
	}
	p.queued = nil

	return p.machine.TakeStagedEntries()
}

// stageRecords stages m for the next proposal. On failure it rejects m and returns the error.
func (p *partitionHandler) stageRecords(m *AppendRequest) *protocol.Error {
	if m.Epoch >= 0 && m.Epoch != p.epoch {
		err := notLeader(0)
		m.reject(err)
		return err
	}
	if m.ExpectedEnd != nil && *m.ExpectedEnd != p.machine.StagedEnd() {
		m.reject(ErrUnexpectedEnd)
		return ErrUnexpectedEnd
	}
	if p.hasDiskSpace != nil && !p.hasDiskSpace() {
		// The producer may already have sent its next batch. If the producer is unknown here, that
		// batch could be accepted as its first once space is free, and the retry of this one would
		// be out of order forever.
		p.machine.RecordRejection(m.Batches)
		m.reject(ErrDiskFull)
		return ErrDiskFull
	}

	options := partition.StageOptions{
		AppendTime:          p.appendTime(m),
		RequireSequenceZero: m.Transaction != nil && !m.Transaction.VerifyOnly,
		LostSequences:       p.recreated,
		MayFollowRejection:  m.MayFollowRejection,
		Rejection:           m.Rejection,
	}
	staged, err := p.producers.stageRecords(p.machine, m, options, &p.producerUsage, p.now)
	if err != nil {
		p.rejectRecords(m, err)
		return err
	}

	pending := pendingAppend{
		until:       staged.EndOffset,
		minISR:      m.MinISR,
		onCommitted: m.OnCommitted,
		result:      AppendResult{BaseOffset: staged.BaseOffset, LogAppendTime: staged.LogAppendTime},
		done:        m.Done,
	}
	if staged.EndOffset <= p.machine.HighWatermark() {
		// The first attempt of this duplicate may have failed because it had too few copies.
		pending.result.LogStart = p.machine.Start()
		p.committed.acknowledge(pending, p.last)
		return nil
	}

	p.awaitCommit(pending)
	p.traces.onStaged(m, staged.BaseOffset, staged.EndOffset, p.timings.batchStart)
	return nil
}

// rejectRecords fails m with err. Errors that reset the producer wait for a leadership check.
func (p *partitionHandler) rejectRecords(m *AppendRequest, err *protocol.Error) {
	if m.Transaction != nil {
		err = toProduceError(err)
	}
	if err.Kafka.Retriable {
		p.machine.RecordRejection(m.Batches)
	}

	result := AppendResult{Err: err, BaseOffset: -1, LogAppendTime: -1, LogStart: p.machine.Start()}
	if resetsProducer(err) {
		p.checks.add(func() { m.Done(result) }, m.reject)
		return
	}
	m.Done(result)
}

func (p *partitionHandler) appendTime(m *AppendRequest) int64 {
	if !m.UseLogAppendTime {
		return -1
	}
	return p.now()
}

// ErrUnexpectedEnd rejects an AppendRequest whose ExpectedEnd is not the log end offset.
var ErrUnexpectedEnd = protocol.Errorf(kerr.OffsetOutOfRange, "another writer has appended to the log")

// ErrDiskFull rejects a write for lack of space. Its error code causes clients to refresh metadata
// and retry, because leadership moves to nodes with free space.
var ErrDiskFull = protocol.Errorf(kerr.KafkaStorageError,
	"disk on this node or on a required follower is nearly full: writes are rejected until space is freed")

// awaitCommit inserts w in order of required high watermark. Only duplicate batches arrive out of
// order.
func (p *partitionHandler) awaitCommit(w pendingAppend) {
	at := len(p.waiting)
	if at > 0 && p.waiting[at-1].until > w.until {
		at = sort.Search(len(p.waiting), func(i int) bool { return p.waiting[i].until > w.until })
	}

	p.waiting = append(p.waiting, pendingAppend{})
	copy(p.waiting[at+1:], p.waiting[at:])
	p.waiting[at] = w
}

func (p *partitionHandler) stageTrim(m *Trim) {
	start, done, err := p.machine.StageTrim(m.Offset)
	if err != nil || done {
		m.Done(start, err)
		return
	}
	p.trims = append(p.trims, pendingTrim{start: start, done: m.Done})
}

func (p *partitionHandler) onProposed(first, _ uint64) { p.assignCompactionIndexes(first) }

func (p *partitionHandler) leadershipChecks() *leadershipChecks { return &p.checks }

func (p *partitionHandler) recycleBuffers(entries [][]byte) {
	for _, e := range entries {
		p.machine.Recycle(e)
	}
}

// onProposalDropped fails all staged requests. The next leader may still commit those already in
// the log.
func (p *partitionHandler) onProposalDropped() {
	p.failStaged(notLeader(0))
	p.machine.DiscardStagedEntries()
}

func (p *partitionHandler) onApplied(e raft.Applied, mayBeRead bool) {
	p.last = e.Index
	applied := e.Result.(partition.Applied)
	header, hasRecords := p.tail.Push(e.Index, e.Data, applied.Next, mayBeRead)
	if hasRecords {
		p.maxTimestamp = header.MaxTimestamp
		p.countCommitted(applied.Next-header.BaseOffset, len(e.Data)-partition.HeaderBytes)
	}

	// Reads consult the tail first, so it must not retain records that compaction has removed.
	p.tail.Trim(max(p.machine.LocalStart(), p.machine.CompactedRange().Upto))
}

func (p *partitionHandler) sendResponses() {
	p.committed.advance()

	highWatermark := p.machine.HighWatermark()
	start := p.machine.Start()
	n := 0
	for ; n < len(p.waiting) && p.waiting[n].until <= highWatermark; n++ {
		w := p.waiting[n]
		w.result.LogStart = start
		p.committed.acknowledge(w, p.last)
		p.waiting[n] = pendingAppend{}
	}
	p.waiting = p.waiting[n:]

	for len(p.trims) > 0 && p.trims[0].start <= start {
		p.trims[0].done(start, nil)
		p.trims = p.trims[1:]
	}

	p.completeCompactionEntries(p.last)
}

func (p *partitionHandler) countCommitted(records int64, bytes int) {
	if p.isLeader {
		p.records += uint64(records)
		p.bytes += uint64(bytes)
	}
}

// failPending fails all queued and staged requests and discards leader state.
func (p *partitionHandler) failPending(cause *protocol.Error) {
	for _, m := range p.queued {
		if r, ok := m.(*AppendRequest); ok {
			p.machine.RecordRejection(r.Batches) // this replica may soon lead again
		}
		m.reject(cause)
	}
	p.queued = nil

	p.committed.failAll(cause)
	p.failStaged(cause)

	if p.isLeader {
		p.machine.BecomeFollower()
		p.isLeader = false
	}
}

func (p *partitionHandler) failStaged(cause *protocol.Error) {
	for _, w := range p.waiting {
		w.fail(cause)
	}
	for _, t := range p.trims {
		t.done(-1, cause)
	}
	for _, entry := range p.compactionEntries {
		entry.done(cause)
	}

	p.waiting = nil
	p.trims = nil
	p.compactionEntries = nil

	for _, verification := range p.verifier.pending {
		p.machine.RecordRejection(verification.waiting[0].Batches)
	}
	p.verifier.failAll(cause)
	p.checks.failAll(cause)
}

func (p *partitionHandler) fillStatus(s *Status) {
	s.Waiting = len(p.queued) + len(p.waiting) + len(p.committed.waiting) + len(p.trims)
	s.Counts.Records = p.records
	s.Counts.Bytes = p.bytes
	s.LogBytes = p.machine.Bytes()
	s.WrittenBytes = p.machine.Written()
	s.TailBytes = p.tail.Bytes()
}

func (p *partitionHandler) onStopped() { p.producers.updateCount(&p.producerUsage, 0) }

func (p *partitionHandler) fillView(v *View, first uint64) {
	if p.machine.Producers() < p.producerUsage.counted {
		p.producerUsage.pruneOwners(p.machine)
	}
	p.producers.updateCount(&p.producerUsage, p.machine.Producers())

	v.traced = p.traces.committed
	v.LogStart = p.machine.Start()
	v.HighWatermark = p.machine.HighWatermark()
	v.logEnd = p.machine.End()
	v.LastStable = p.machine.LastStable()
	v.Import = p.machine.ImportState()
	v.OpenTransactions = p.machine.OpenTransactions()

	v.SetSource(logreader.Source{
		Store:            p.store,
		Replica:          p.replica,
		First:            max(first, p.machine.Reclaimable()+1),
		Applied:          p.last,
		LastRecordsIndex: p.machine.LastRecords(),
		Cleaned:          p.machine.CompactedRange(),
		Runs:             p.machine.RetainedRuns(),
		Aborted:          p.machine.Aborted(),
		AbortedFrom:      p.machine.AbortedFrom(),
		Epochs:           p.machine.Epochs(),
		MaxTimestamp:     p.maxTimestamp,
		Written:          p.machine.Written(),
		Counter:          p.timings.metrics,
		Remote:           p.machine.Remote(),
		Cache:            p.remoteCache,
		Waiter:           v.publisher,
	})
	v.SetCaches(&p.tail, &v.publisher.logs)
}

// OpenPartition opens a partition's replica on this node.
func OpenPartition(o Options, spawn Spawner) (*Ref, error) {
	o.Store = &unwrittenStore{Store: o.Store, loan: cacheLoan{budget: o.Unwritten}}
	machine := partition.New(partition.Limits{})
	timings := &latencyTracker{stages: o.Stages, metrics: o.Metrics}
	traces := newEntryTracer(o)
	var ref *Ref // assigned before use, because all requests arrive through ref

	handler := &partitionHandler{
		machine:      machine,
		store:        o.Store,
		remoteCache:  o.RemoteCache,
		replica:      o.Replica,
		maxTimestamp: -1,
		now:          o.Now,
		timings:      timings,
		hasDiskSpace: o.HasDiskSpace,
		traces:       traces,
		tail:         logreader.Tail{Limit: o.TailCacheBytes},
		producers:    o.Producers,
		verifier:     txnVerifier{sendRequest: o.VerifyTxn, sendToSelf: func(m any) { ref.send(m) }},

		producerUsage: newProducerUsage(o.Topic),
		recreated:     o.Recreated,
	}

	// openActor creates the raft.Replica, and the handler needs it before the actor processes a
	// message. The spawner runs between these two points.
	ref, err := openActor(o, machine, handler, timings, traces, false, func(a *Actor) (Mailbox, error) {
		handler.committed.replica = a.replica
		return spawn(a)
	})
	return ref, err
}

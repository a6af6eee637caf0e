package partition

import (
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
)

// stagedState is the leader's state including entries not yet proposed to Raft.
type stagedState struct {
	term      uint64
	next      int64
	maxTime   int64
	producers map[int64]stagedProducer // producers that differ from the applied state
	imports   ImportState

	open   []byte   // entry under construction with its header, or empty
	header Header   // header of open
	done   [][]byte // finished entries
}

// stagedProducer is a producer's state after all staged entries. producer is nil if those entries
// remove it.
type stagedProducer struct {
	*producer
	next int64 // offset after its last batch
}

// Staged contains the offsets assigned to a request's records.
type Staged struct {
	BaseOffset int64
	// EndOffset is the high watermark at which the records are committed. For a duplicate, it
	// refers to the original batch and may already be reached.
	EndOffset     int64
	LogAppendTime int64 // Unix ms; -1 if producer timestamps are used
	NewProducer   bool  // first batch of a previously unknown producer
}

// StageOptions configures Stage.
type StageOptions struct {
	AppendTime int64 // LogAppendTime in Unix ms; -1 retains producer timestamps
	// MaxProducers limits the tracked producers. It defaults to, and is capped at, the MaxProducers
	// constant.
	MaxProducers int
	// RequireSequenceZero requires an unknown producer to start at sequence 0, as KIP-890 producers
	// do in every transaction.
	RequireSequenceZero bool
	// LostSequences is set if the log was recreated, so that producers can continue sequences that it
	// does not contain.
	LostSequences bool
	// MayFollowRejection is set if an earlier batch of the producer may have been rejected without
	// this replica's knowledge. An unknown producer must then confirm a sequence above 0 with a retry.
	MayFollowRejection bool
	// Rejection, if set, fails the batches unless they duplicate an earlier append.
	Rejection *protocol.Error
}

// MaxProducers is the hard limit on idempotent producers per partition. Each uses about 200 bytes,
// and all must fit in a snapshot.
const MaxProducers = 1 << 16

// ErrTooManyProducers is the retriable error for a new producer at the producer limit. Evicting
// another producer immediately could break its duplicate detection. See ProducerExpiration.
var ErrTooManyProducers = protocol.Errorf(kerr.KafkaStorageError,
	"the partition has reached its limit of idempotent producers: retry after an existing "+
		"producer has been idle for several minutes")

// effectiveProducerLimit applies the default and cap to StageOptions.MaxProducers.
func effectiveProducerLimit(limit int) int {
	if limit <= 0 || limit > MaxProducers {
		return MaxProducers
	}
	return limit
}

// atProducerLimit reports whether the applied and staged producers have reached the limit.
func (p *Partition) atProducerLimit(limit int) bool {
	limit = effectiveProducerLimit(limit)
	n := len(p.producers)
	if n+len(p.staged.producers) < limit {
		return false
	}

	for id, known := range p.staged.producers {
		if known.producer != nil && p.producers[id] == nil {
			n++
		}
	}
	return n >= limit
}

// Producers returns the number of tracked idempotent producers.
func (p *Partition) Producers() int { return len(p.producers) }

// HasProducer reports whether the producer has applied or staged state.
func (p *Partition) HasProducer(id int64) bool {
	return p.producers[id] != nil || (p.staged != nil && p.producer(id) != nil)
}

// BecomeLeader initializes the staged state for term from the entire log, including uncommitted
// entries.
func (p *Partition) BecomeLeader(term uint64) {
	p.staged = &stagedState{term: term}
	p.DiscardStagedEntries()
}

// DiscardStagedEntries discards entries that Raft did not accept and resets the staged state to the log end. It
// is a no-op on non-leaders.
func (p *Partition) DiscardStagedEntries() {
	s := p.staged
	if s == nil {
		return
	}

	s.next = p.End()
	s.maxTime = p.endTime()
	s.imports = p.imports
	previous := s.producers
	s.producers = make(map[int64]stagedProducer)
	s.open = s.open[:0]
	s.done = nil

	// The tail can still be committed, so its batches determine the next sequence numbers, and
	// their retries must be detected as duplicates.
	for _, e := range p.tail {
		if e.imports != nil {
			s.imports = *e.imports
		}
		if !e.hasRecords {
			continue
		}
		e.header.forEachBatch(e.data, func(b batch.Batch) { s.trackProducer(b, p) })
	}

	p.rejectUnstaged(previous)
}

// trackProducer updates the staged state of b's producer.
func (s *stagedState) trackProducer(b batch.Batch, p *Partition) {
	id := b.ProducerID()
	if id < 0 {
		return
	}
	after := s.imports.producerAfter(p.producer(id), b)
	s.producers[id] = stagedProducer{producer: after, next: b.NextOffset()}
}

// releaseApplied discards a producer's staged state once its last batch is applied. s may be nil.
func (s *stagedState) releaseApplied(id int64, applied int64) {
	if s == nil {
		return
	}
	if known, ok := s.producers[id]; ok && known.next <= applied {
		delete(s.producers, id)
	}
}

// BecomeFollower discards the staged state.
func (p *Partition) BecomeFollower() {
	if previous := p.staged; previous != nil {
		p.staged = nil
		p.rejectUnstaged(previous.producers)
	}
}

// producer returns a producer's latest state, including staged batches, or nil if it is unknown.
func (p *Partition) producer(id int64) *producer {
	if p.staged == nil {
		return p.producers[id]
	}
	if known, ok := p.staged.producers[id]; ok {
		return known.producer
	}
	return p.producers[id]
}

// errNotLeader is returned by leader-only operations on a non-leader.
var errNotLeader = protocol.Errorf(kerr.NotLeaderForPartition,
	"this replica is not the partition leader: refresh metadata and retry")

// Stage assigns offsets and the leader epoch to one request's validated, concatenated batches,
// modifying them in place, and copies them into the entry under construction. For a duplicate
// batch, it returns the original offsets and stages nothing. A rejected request stages nothing.
//
// The caller must verify transactional batches with the coordinator (see BeginsTransaction).
// Coordinators also use Stage to write markers to their own partitions.
func (p *Partition) Stage(batches []byte, o StageOptions) (Staged, *protocol.Error) {
	if p.staged == nil {
		return Staged{}, errNotLeader
	}
	if p.staged.imports.ReadOnly() {
		return Staged{}, ErrReadOnly
	}

	count, err := countBatches(batches)
	if err != nil {
		return Staged{}, err
	}

	first, _, _ := batch.Next(batches)
	isNew := false
	if id := first.ProducerID(); id >= 0 {
		known := p.producer(id)

		// Detect duplicates before validation and o.Rejection. A retry has an old sequence number, and an
		// error would report a failure for records that are in the log.
		if at, ok := known.findDuplicate(first); ok {
			return at.duplicateResult(o), nil
		}
		if expired, ok := p.expired[id]; ok && known == nil && expired.containsBatch(first) {
			return expired.duplicateResult(first, o)
		}

		if err := p.validateProducerBatch(known, first, o); err != nil {
			return Staged{}, err
		}
		isNew = known == nil && first.BaseSequence() >= 0
		if first.BaseSequence() >= 0 {
			p.rejected.remove(id)
		}
	}

	if o.Rejection != nil {
		return Staged{}, o.Rejection
	}

	at := p.staged.appendBatches(batches, count, o, p)
	at.NewProducer = isNew
	return at, nil
}

// validateProducerBatch returns an error if a producer's batch must be rejected. known is nil for
// an unknown producer.
func (p *Partition) validateProducerBatch(known *producer, b batch.Batch, o StageOptions) *protocol.Error {
	switch {
	case b.Control():
		m, ok := b.Marker()
		if !ok {
			return protocol.Errorf(kerr.InvalidRecord, "control batch of producer %d is not a transaction marker",
				b.ProducerID())
		}
		return known.validateMarker(m, 0)
	case known != nil && o.LostSequences && !o.RequireSequenceZero && known.hasOnlyMarkers(b.ProducerEpoch()):
		// The marker ended a transaction whose records were in the lost log. librdkafka treats a
		// sequence error in the next transaction as fatal.
		return p.checkFirstBatch(b, o)
	case known != nil:
		return known.validateBatch(b)
	case o.RequireSequenceZero && b.BaseSequence() > 0:
		return protocol.Errorf(kerr.OutOfOrderSequenceNumber, "producer %d began a transaction with sequence %d",
			b.ProducerID(), b.BaseSequence())
	}

	// In an empty log, a sequence above 0 either continues a deleted topic of the same name, or
	// follows a batch that was rejected before this replica existed (KAFKA-15591).
	if p.staged.next == 0 {
		if err := p.confirmFirstSequence(b); err != nil {
			return err
		}
	}

	// Coordinators limit their unsequenced producers.
	if b.BaseSequence() >= 0 && p.atProducerLimit(o.MaxProducers) {
		// The producer's next batches may be in flight. If capacity becomes free, none of them may
		// be accepted as its first batch.
		p.RecordRejection(b)
		return ErrTooManyProducers
	}
	return p.checkFirstBatch(b, o)
}

// duplicateResult returns the Stage result for a retry of this batch.
func (m batchMetadata) duplicateResult(o StageOptions) Staged {
	at := Staged{BaseOffset: m.base, EndOffset: m.nextOffset(), LogAppendTime: -1}
	if o.AppendTime >= 0 {
		at.LogAppendTime = m.time
	}
	return at
}

// appendBatches sets the batches' offsets, epoch and append time and copies them into the open
// entry.
func (s *stagedState) appendBatches(batches []byte, count uint32, o StageOptions, p *Partition) Staged {
	s.reserve(len(batches), p.limits.EntryBytes)
	at := Staged{BaseOffset: s.next, LogAppendTime: o.AppendTime}

	for rest := batches; len(rest) > 0; {
		var b batch.Batch
		b, rest, _ = batch.Next(rest)
		b.SetBaseOffset(s.next)
		b.SetLeaderEpoch(int32(s.term))
		if o.AppendTime >= 0 {
			b.SetAppendTime(o.AppendTime)
		}

		s.next = b.NextOffset()
		if !b.Control() { // Exclude markers, because a timestamp lookup would find no record.
			s.maxTime = max(s.maxTime, b.MaxTimestamp())
		}
		s.trackProducer(b, p)
	}

	s.open = append(s.open, batches...)
	s.header.Batches += count
	at.EndOffset = s.next
	return at
}

// countBatches validates the framing of concatenated batches and counts them. As in Kafka, an
// idempotent producer may send only one batch, so that a request cannot be a partial duplicate.
func countBatches(batches []byte) (uint32, *protocol.Error) {
	if len(batches) > MaxBatchBytes {
		return 0, protocol.Errorf(kerr.MessageTooLarge, "record batches of %d bytes exceed the maximum of %d",
			len(batches), MaxBatchBytes)
	}

	var n uint32
	idempotent := false
	for rest := batches; len(rest) > 0; n++ {
		b, after, ok := batch.Next(rest)
		if !ok || b.LastOffsetDelta() < 0 {
			return 0, protocol.Errorf(kerr.CorruptMessage, "record batch has an invalid length or offset delta")
		}
		if b.ProducerID() < 0 && (b.Transactional() || b.Control()) {
			return 0, protocol.Errorf(kerr.InvalidTxnState, "transactional or control batch has no producer ID")
		}

		idempotent = idempotent || b.ProducerID() >= 0
		rest = after
	}

	switch {
	case n == 0:
		return 0, protocol.Errorf(kerr.InvalidRecord, "no record batch was sent")
	case n > 1 && idempotent:
		return 0, protocol.Errorf(kerr.InvalidRecord, "an idempotent producer must send one batch at a time")
	}
	return n, nil
}

// reserve ensures that an entry is open for n more bytes, first finishing the current entry if it
// would exceed limit.
func (s *stagedState) reserve(n, limit int) {
	if len(s.open) > HeaderBytes && len(s.open)+n > limit {
		s.finishEntry()
	}
	if len(s.open) > 0 {
		return
	}

	if b, ok := entryBuffers.Get().(*[]byte); ok && cap(*b) >= HeaderBytes+n {
		s.open = (*b)[:HeaderBytes]

		// Header.encodeTo does not write unset flags, so they would retain the buffer's old
		// contents.
		clear(s.open)
	} else {
		s.open = make([]byte, HeaderBytes, HeaderBytes+n)
	}
	s.header = Header{Kind: KindRecords, BaseOffset: s.next}
}

func (s *stagedState) finishEntry() {
	if len(s.open) == 0 {
		return
	}

	s.header.MaxTimestamp = s.maxTime
	s.header.encodeTo(s.open)
	s.done = append(s.done, s.open)
	s.open = nil
}

// TakeStagedEntries returns the entries staged since the previous call, in order. The caller owns
// each until it calls Recycle.
func (p *Partition) TakeStagedEntries() [][]byte {
	s := p.staged
	if s == nil {
		return nil
	}

	s.finishEntry()
	done := s.done
	s.done = nil
	return done
}

// entryBuffers holds the buffers of proposed entries. All partitions share it, so that an idle
// leader retains none.
var entryBuffers sync.Pool // of *[]byte

// maxPooledEntryBytes is the capacity of the largest buffer in entryBuffers.
const maxPooledEntryBytes = 2 << 20

// Recycle offers an entry's buffer for reuse after Raft has copied it. Only buffers of produced
// records are reused, because other entries may belong to the caller of StageEntry.
func (*Partition) Recycle(entry []byte) {
	if h, ok, _ := ParseHeader(entry); ok && h.Kind == KindRecords && cap(entry) <= maxPooledEntryBytes {
		entryBuffers.Put(&entry)
	}
}

// StageTrim stages an entry that advances the log start to offset; -1 means the high watermark. It
// returns the resulting start offset. done is true if no entry was needed.
func (p *Partition) StageTrim(offset int64) (start int64, done bool, err *protocol.Error) {
	if p.staged == nil {
		return 0, false, errNotLeader
	}

	if offset == -1 {
		offset = p.next
	}
	if offset < 0 || offset > p.next {
		return 0, false, protocol.Errorf(kerr.OffsetOutOfRange,
			"cannot trim the log to offset %d: must be between 0 and the high watermark %d", offset, p.next)
	}
	if offset <= p.start {
		return p.start, true, nil
	}

	p.staged.finishEntry()
	entry := make([]byte, HeaderBytes)
	Header{Kind: KindTrim, BaseOffset: offset, MaxTimestamp: p.staged.maxTime}.encodeTo(entry)
	p.staged.done = append(p.staged.done, entry)
	return offset, false, nil
}

package partition

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
)

// keptBatches is how many of a producer's newest batches are remembered, so that their repetition
// is recognised: as many as Kafka's producers have under way at most.
const keptBatches = 5

// producer is what is remembered of an idempotent producer. Immutable; with makes the next one.
type producer struct {
	epoch int16
	n     int8 // batches remembered in this epoch, 1 at least
	// coordinator is the epoch of the coordinator that ended its last transaction, -1 if none did
	coordinator int32
	heard       int64 // see silentSince
	// open is the first offset of its open transaction, which is of this epoch; noTransaction if none
	// is
	open   int64
	recent [keptBatches]sequences // the newest n of this epoch, newest last
}

// sequences are the sequence numbers of one batch, and where it is. Both are -1 for a batch that
// says nothing of them, which is remembered only while there is no other of its epoch.
type sequences struct {
	first, last int32
	base        int64 // offset of its first record
	time        int64 // its largest timestamp, ms since the epoch
}

// next is the offset behind the batch. Numbers go on at 0 after 2³¹-1.
func (s sequences) next() int64 { return s.base + int64((s.last-s.first)&0x7fffffff) + 1 }

// with returns the producer as it is after a batch that brings the log's largest timestamp to
// logTime. nil is a producer that is not known. A marker that ends a transaction has one forgotten
// of which there are no numbers. Those are the producers that commit offsets in transactions, who
// may be many, and whom the coordinator of groups remembers.
func (p *producer) with(b batch.Batch, logTime int64) *producer {
	if b.Control() && !p.numbered() && p.transaction() != noTransaction {
		return nil
	}
	next := &producer{epoch: b.ProducerEpoch(), coordinator: -1, heard: min(logTime, silenceBase-1), open: noTransaction}
	if p != nil {
		next.coordinator, next.open = p.coordinator, p.open
		if p.epoch == next.epoch {
			next.n, next.recent = p.n, p.recent
		}
	}
	next.remember(sequences{b.BaseSequence(), b.LastSequence(), b.BaseOffset(), b.MaxTimestamp()})
	if b.Transactional() {
		next.transact(b)
	}
	return next
}

// numbered reports whether sequence numbers of the producer's epoch are remembered. p may be nil.
func (p *producer) numbered() bool { return p != nil && p.n > 0 && p.recent[0].first >= 0 }

// remember adds the newest batch.
func (p *producer) remember(s sequences) {
	numbered := p.numbered()
	switch {
	case s.first < 0 && numbered:
		return
	case s.first < 0:
		s.last, p.n = -1, 0
	case !numbered:
		p.n = 0
	case p.n == keptBatches:
		copy(p.recent[:], p.recent[1:])
		p.n--
	}
	p.recent[p.n] = s
	p.n++
}

// transact follows a batch of a transaction.
func (p *producer) transact(b batch.Batch) {
	switch m, marker := b.Marker(); {
	case marker:
		p.open, p.coordinator = noTransaction, m.CoordinatorEpoch
	case !b.Control() && p.open == noTransaction:
		p.open = b.BaseOffset()
	}
}

// transaction is the first offset of the producer's open transaction, noTransaction if there is
// none.
func (p *producer) transaction() int64 {
	if p == nil {
		return noTransaction
	}
	return p.open
}

// A producer's heard is the log's largest timestamp when it wrote, until the next reading of the
// clock, which makes it silenceBase and the reading's time. Older builds, which judge by heard
// alone whether to forget, take such a producer for one that wrote in the distant future.
const (
	silenceBase = 1 << 52
	silenceEnd  = silenceBase + 1<<48
)

// silentSince returns the reading of the clock after which a producer has not written any more, in
// ms since the epoch; silent is false if it has written since the last one.
func (p *producer) silentSince() (ms int64, silent bool) {
	return p.heard - silenceBase, p.heard >= silenceBase && p.heard < silenceEnd
}

// silent returns the producer as one that has not written since a reading of the clock.
func (p *producer) silent(at int64) *producer {
	next := *p
	next.heard = silenceBase + min(max(at, 0), silenceEnd-silenceBase-1)
	return &next
}

// newest is the batch that the producer wrote last.
func (p *producer) newest() sequences { return p.recent[p.n-1] }

// repeated returns where a batch is that this one repeats.
func (p *producer) repeated(b batch.Batch) (sequences, bool) {
	if p == nil || p.epoch != b.ProducerEpoch() || b.BaseSequence() < 0 {
		return sequences{}, false
	}
	for _, s := range p.recent[:p.n] {
		if s.first == b.BaseSequence() && s.last == b.LastSequence() {
			return s, true
		}
	}
	return sequences{}, false
}

// check tells why a batch may not follow what the producer sent before, by the rules of Kafka's
// ProducerAppendInfo (KIP-98, KIP-360): a producer that is not remembered may begin anywhere, a new
// epoch begins at 0, and in an epoch no number is left out.
func (p *producer) check(b batch.Batch) *protocol.Error {
	if p == nil {
		return nil
	}
	id, epoch, first := b.ProducerID(), b.ProducerEpoch(), b.BaseSequence()
	last := p.newest().last
	switch {
	case epoch < p.epoch:
		return protocol.Errorf(kerr.InvalidProducerEpoch, "producer %d sent epoch %d after epoch %d", id, epoch, p.epoch)
	case p.open != noTransaction && !b.Transactional():
		return protocol.Errorf(kerr.InvalidTxnState, "producer %d has an open transaction, and this batch is not part of it", id)
	case p.open != noTransaction && epoch > p.epoch:
		return protocol.Errorf(kerr.ConcurrentTransactions, "the transaction of producer %d and epoch %d has not ended here yet", id, p.epoch)
	case first < 0: // from a coordinator, who numbers nothing
		return nil
	case epoch > p.epoch && first != 0:
		return protocol.Errorf(kerr.OutOfOrderSequenceNumber, "producer %d began epoch %d with sequence %d", id, epoch, first)
	case epoch == p.epoch && first != following(last):
		return protocol.Errorf(kerr.OutOfOrderSequenceNumber, "producer %d sent sequence %d after %d", id, first, last)
	}
	return nil
}

// following returns the sequence number behind another: after 2³¹-1 comes 0.
func following(s int32) int32 { return int32((int64(s) + 1) & 0x7fffffff) }

package partition

import (
	"cmp"
	"slices"
	"sort"

	"github.com/troupe-mq/troupe/protocol/batch"
)

// txnState is a partition's applied transaction state. It is derived from the log and identical on
// all replicas.
type txnState struct {
	// open lists the open transactions by first offset. It mirrors producer.txnStart.
	open []openTxn
	// aborted lists the aborted transactions still in the log whose markers are at or after
	// abortedFrom, sorted by marker offset. Its elements are never modified.
	aborted     []Aborted
	abortedFrom int64
}

// openTxn is a transaction without a marker.
type openTxn struct {
	first    int64 // offset of its first batch
	producer int64
}

// Aborted describes an aborted transaction, whose records are hidden from read_committed consumers.
type Aborted struct {
	ProducerID  int64
	First, Last int64 // offsets of its first batch and of its marker
	// Stable is the last stable offset immediately after the marker. Transactions aborted later
	// start at or after it.
	Stable int64
}

// noTransaction is the start offset value for a producer with no open transaction.
const noTransaction = -1

// LastStable returns the last stable offset: the start of the earliest open transaction, or else
// the high watermark. It never decreases.
func (p *Partition) LastStable() int64 {
	if len(p.transactions.open) == 0 {
		return p.next
	}

	// A trim can advance the log start past the first batch of an open transaction.
	return max(p.transactions.open[0].first, p.start)
}

// Aborted returns the aborted transactions still in the log whose markers are at or after
// AbortedFrom, sorted by marker offset. The slice is immutable.
func (p *Partition) Aborted() []Aborted { return p.transactions.aborted }

// AbortedFrom returns the offset below which aborted transactions were evicted from memory and must
// be found with an AbortScanner, or 0 if the list is complete.
func (p *Partition) AbortedFrom() int64 { return p.transactions.abortedFrom }

// OpenTransactions returns the number of open transactions.
func (p *Partition) OpenTransactions() int { return len(p.transactions.open) }

// applyBatch opens or closes a transaction, given the producer's state before and after b.
func (t *txnState) applyBatch(before, after *producer, b batch.Batch) {
	oldStart := before.openTxnStart()
	newStart := after.openTxnStart()

	switch {
	case oldStart == newStart:
		// The batch neither opened nor closed a transaction.
	case oldStart == noTransaction:
		t.open = append(t.open, openTxn{first: newStart, producer: b.ProducerID()})
	default:
		at, _ := slices.BinarySearchFunc(t.open, oldStart, func(o openTxn, first int64) int {
			return cmp.Compare(o.first, first)
		})
		t.open = slices.Delete(t.open, at, at+1)
		if m, _ := b.Marker(); !m.Commit {
			t.abort(Aborted{ProducerID: b.ProducerID(), First: oldStart, Last: b.LastOffset()})
		}
	}
}

func (t *txnState) abort(a Aborted) {
	a.Stable = a.Last + 1
	if len(t.open) > 0 {
		a.Stable = t.open[0].first
	}
	t.aborted = append(t.aborted, a)
}

// dropAbortedBefore discards transactions that ended before the given offset, whose records have
// been deleted.
func (t *txnState) dropAbortedBefore(before int64) {
	n := sort.Search(len(t.aborted), func(i int) bool { return t.aborted[i].Last >= before })
	t.aborted = t.aborted[n:]
	if t.abortedFrom <= before {
		t.abortedFrom = 0
	}
}

// limitAborted evicts the oldest aborted transactions, down to half of limit, when their count
// exceeds it.
func (t *txnState) limitAborted(limit int) {
	if len(t.aborted) <= limit {
		return
	}

	// The copy frees the memory of the evicted transactions. Evicting half of them avoids a copy
	// for every further abort.
	numRetained := (limit + 1) / 2
	t.aborted = slices.Clone(t.aborted[len(t.aborted)-numRetained:])
	t.abortedFrom = t.aborted[0].Last
}

// Overlapping returns the transactions that overlap the offset range [from, to). aborted must be
// sorted by Last.
func Overlapping(aborted []Aborted, from, to int64) (overlapping []Aborted) {
	i := sort.Search(len(aborted), func(i int) bool { return aborted[i].Last >= from })
	for ; i < len(aborted); i++ {
		if aborted[i].First < to {
			overlapping = append(overlapping, aborted[i])
		}
		if aborted[i].Stable >= to {
			break
		}
	}
	return overlapping
}

// abortedIndex lists aborted transactions sorted by producer and marker offset. Lookups are valid
// below the last stable offset.
type abortedIndex []Aborted

func newAbortedIndex(aborted []Aborted) abortedIndex {
	sorted := slices.Clone(aborted)
	slices.SortStableFunc(sorted, func(a, b Aborted) int { return cmp.Compare(a.ProducerID, b.ProducerID) })
	return sorted
}

// contains reports whether b belongs to an aborted transaction.
func (a abortedIndex) contains(b batch.Batch) bool {
	id := b.ProducerID()
	offset := b.BaseOffset()
	i := sort.Search(len(a), func(i int) bool {
		if a[i].ProducerID != id {
			return a[i].ProducerID > id
		}
		return a[i].Last >= offset
	})
	return b.Transactional() && i < len(a) && a[i].ProducerID == id && a[i].First <= offset
}

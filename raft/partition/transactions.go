package partition

import (
	"cmp"
	"slices"
	"sort"

	"github.com/troupe-mq/troupe/protocol/batch"
)

// transactions are those of a partition as of the last applied entry. They follow from the log, so
// they are the same on every replica.
type transactions struct {
	// open are those without a marker, in order of their first offset. Each is in producer.open of its
	// producer, too
	open []opened
	// aborted are those whose records are kept and whose markers lie at from or behind it, in order of
	// their last offset. Never changed in place
	aborted []Aborted
	from    int64
}

// opened is a transaction without a marker.
type opened struct {
	first    int64 // offset of its first batch
	producer int64
}

// Aborted is a transaction that was aborted: who reads what is committed does not see its records.
type Aborted struct {
	ProducerID  int64
	First, Last int64 // offsets of its first batch and of its marker
	// Stable is where the earliest transaction began that was open behind the marker, or the offset
	// behind the marker: those that are aborted later begin there at the earliest.
	Stable int64
}

// noTransaction is in place of a first offset.
const noTransaction = -1

// LastStable is the first offset of the earliest open transaction, else the high watermark. What
// lies below it is decided. It never goes back.
func (p *Partition) LastStable() int64 {
	if len(p.transactions.open) == 0 {
		return p.next
	}
	return max(p.transactions.open[0].first, p.start)
}

// Aborted are the aborted transactions whose records are kept and whose markers lie at AbortedFrom
// or behind it, in order of their last offset. Never changed in place.
func (p *Partition) Aborted() []Aborted { return p.transactions.aborted }

// AbortedFrom is the offset below which a Trial has to find out what was aborted: there were too
// many transactions to remember all. 0 if there were not.
func (p *Partition) AbortedFrom() int64 { return p.transactions.from }

// OpenTransactions is how many transactions have no marker yet.
func (p *Partition) OpenTransactions() int { return len(p.transactions.open) }

// follow takes note of what an applied batch of a transaction made of its producer.
func (t *transactions) follow(before, after *producer, b batch.Batch) {
	was, is := before.openTxnStart(), after.openTxnStart()
	switch {
	case was == is:
	case was == noTransaction:
		t.open = append(t.open, opened{is, b.ProducerID()})
	default:
		at, _ := slices.BinarySearchFunc(t.open, was, func(o opened, first int64) int { return cmp.Compare(o.first, first) })
		t.open = slices.Delete(t.open, at, at+1)
		if m, _ := b.Marker(); !m.Commit {
			t.abort(Aborted{ProducerID: b.ProducerID(), First: was, Last: b.LastOffset()})
		}
	}
}

func (t *transactions) abort(a Aborted) {
	a.Stable = a.Last + 1
	if len(t.open) > 0 {
		a.Stable = t.open[0].first
	}
	t.aborted = append(t.aborted, a)
}

// forget drops what was aborted before an offset: its records are gone.
func (t *transactions) forget(before int64) {
	n := sort.Search(len(t.aborted), func(i int) bool { return t.aborted[i].Last >= before })
	t.aborted = t.aborted[n:]
	if t.from <= before {
		t.from = 0
	}
}

// bound drops the older half of what was aborted if that is more than so many.
func (t *transactions) bound(most int) {
	if len(t.aborted) <= most {
		return
	}
	t.aborted = slices.Clone(t.aborted[len(t.aborted)-(most+1)/2:])
	t.from = t.aborted[0].Last
}

// Overlapping returns of aborted transactions in order of their last offset those that have batches
// or their marker in [from, to).
func Overlapping(aborted []Aborted, from, to int64) (some []Aborted) {
	i := sort.Search(len(aborted), func(i int) bool { return aborted[i].Last >= from })
	for ; i < len(aborted); i++ {
		if aborted[i].First < to {
			some = append(some, aborted[i])
		}
		if aborted[i].Stable >= to {
			break
		}
	}
	return some
}

// fates tells of batches below the last stable offset whether they were aborted: aborted
// transactions in order of producer and last offset.
type fates []Aborted

func fatesOf(aborted []Aborted) fates {
	f := slices.Clone(aborted)
	slices.SortStableFunc(f, func(a, b Aborted) int { return cmp.Compare(a.ProducerID, b.ProducerID) })
	return f
}

// aborted reports whether a batch was.
func (f fates) aborted(b batch.Batch) bool {
	id, at := b.ProducerID(), b.BaseOffset()
	i := sort.Search(len(f), func(i int) bool { return f[i].ProducerID > id || f[i].ProducerID == id && f[i].Last >= at })
	return b.Transactional() && i < len(f) && f[i].ProducerID == id && f[i].First <= at
}

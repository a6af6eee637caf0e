package lag

import (
	"slices"

	"github.com/troupe-mq/troupe/protocol/batch"
)

// Outcome classifies the result of a Search. Nodes exchange its numeric values.
type Outcome uint8

// The outcomes of a Search.
const (
	NotSearched Outcome = iota // the search did not run or did not finish
	NoRecord                   // the range contains no pending record
	Found
)

// Next is the first pending record of a range. Offset and Timestamp are valid if Outcome is Found.
type Next struct {
	Outcome   Outcome `json:"Outcome"`
	Offset    int64   `json:"Offset"`
	Timestamp int64   `json:"Timestamp"` // Unix milliseconds; negative if the record has no timestamp
}

// Read is a log read that a Search requires.
type Read struct {
	Offset    int64
	MaxBytes  int32 // the first batch may exceed it
	Committed bool  // read up to the last stable offset and return aborted transactions
}

// Page is the result of a Read.
type Page struct {
	Batches []batch.Batch
	Stable  int64 // last stable offset
	Aborted []Aborted
}

// Aborted identifies an aborted transaction, as in a Fetch response.
type Aborted struct{ ProducerID, FirstOffset int64 }

// Limits of a Search. The first read returns one batch, and the size grows by readGrowth per read.
const (
	maxReads     = 16
	maxReadBytes = 1 << 20
	readGrowth   = 32
)

// Search finds the first pending record in a range. The caller performs each NextRead and passes
// its result to Add.
//
// To avoid hiding a stalled consumer, a Search treats a malformed batch as pending, and also the
// remainder of a range that it cannot finish in maxReads.
type Search struct {
	read      Read
	end       int64
	readsLeft int
	result    Next
}

// NewSearch returns a search of the offsets [from, end), which must not be empty.
func NewSearch(from, end int64) *Search {
	return &Search{read: Read{Offset: from, MaxBytes: 1}, end: end, readsLeft: maxReads}
}

// Done reports whether the search requires no further read.
func (s *Search) Done() bool { return s.result.Outcome != NotSearched || s.readsLeft == 0 }

// NextRead returns the read that continues the search.
func (s *Search) NextRead() Read { return s.read }

// Result returns the first pending record. Its outcome is NotSearched if a read returned no batches.
func (s *Search) Result() Next { return s.result }

// Add processes the result of NextRead. It may decompress batches and modify page.Aborted.
func (s *Search) Add(page Page) {
	if len(page.Batches) == 0 {
		s.readsLeft = 0
		return
	}

	s.readsLeft--
	s.read.MaxBytes = min(s.read.MaxBytes*readGrowth, maxReadBytes)
	s.scan(page)
	s.read.Committed = s.read.Committed && s.read.Offset < page.Stable

	switch {
	case s.result.Outcome == Found && s.result.Offset < s.end: // The result is final.
	case s.result.Outcome == Found || s.read.Offset >= s.end:
		s.result = Next{Outcome: NoRecord}
	case s.readsLeft == 0:
		// Report the unread remainder as pending, so that a stalled consumer is not hidden.
		last := page.Batches[len(page.Batches)-1]
		s.result = Next{Outcome: Found, Offset: s.read.Offset, Timestamp: last.MaxTimestamp()}
	}
}

// scan advances to the first pending record in page, or to the first batch that may be aborted.
func (s *Search) scan(page Page) {
	for _, b := range page.Batches {
		includesBatch := func(a Aborted) bool {
			return a.ProducerID == b.ProducerID() && a.FirstOffset <= b.LastOffset()
		}

		switch {
		case b.Control():
			if m, ok := b.Marker(); ok && !m.Commit {
				page.Aborted = slices.DeleteFunc(page.Aborted, includesBatch)
			}
		case b.Transactional() && !s.read.Committed && b.BaseOffset() < page.Stable:
			s.read.Committed = true // Only a read_committed read reports the transaction's outcome.
			return
		case b.Transactional() && slices.ContainsFunc(page.Aborted, includesBatch):
		// Aborted records are not pending.
		default:
			s.result = firstRecord(b, s.read.Offset)
			if s.result.Outcome == Found {
				return
			}
		}
		s.read.Offset = max(s.read.Offset, b.NextOffset())
	}
}

// firstRecord returns the first record of b at or after from, or zero if compaction has removed all
// such records.
func firstRecord(b batch.Batch, from int64) (next Next) {
	if b.Count() == 0 {
		return next
	}

	r := b.NewReader()
	defer r.Close()
	for r.Next() {
		if p := r.Position(); p.Offset >= from {
			return Next{Outcome: Found, Offset: p.Offset, Timestamp: p.Timestamp}
		}
	}

	if r.Err() != nil {
		return Next{Outcome: Found, Offset: max(from, b.BaseOffset()), Timestamp: b.MaxTimestamp()}
	}
	return next
}

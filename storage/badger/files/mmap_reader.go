package files

import (
	"sync/atomic"

	"github.com/dgraph-io/badger/v4"

	"github.com/troupe-mq/troupe/storage/badger/internal/compat"
)

// MmapReader reads batches of small values directly from Badger's memory maps, because Badger
// cannot handle an unreadable sector (see ProbeValue). It loads missing pages first: a page fault
// blocks a Go scheduler P and its goroutines, whereas a system call blocks only one thread.
type MmapReader struct {
	db      *badger.DB
	sampler *ResidencySampler // nil skips the residency check
	pending []ValueLocation   // queued values of one file, in offset order
	values  [][]byte
	pages   [maxSpanBytes/pageBytes + 1]byte
}

// maxSpanBytes is the maximum file range covered by one batch of values.
const maxSpanBytes = 1 << 20

// ResidencySampler selects the reads that check page residency. The check adds 20% to a cached
// read, so it is sampled, except for a number of reads after a cache miss.
type ResidencySampler struct {
	reads        atomic.Uint32 // wraps around
	forcedChecks atomic.Int32
}

const (
	residencyCheckInterval = 16
	checksAfterMiss        = 64
)

func (s *ResidencySampler) shouldCheck() bool {
	if s.forcedChecks.Load() > 0 {
		s.forcedChecks.Add(-1)
		return true
	}
	return s.reads.Add(1)%residencyCheckInterval == 1
}

// NewMmapReader returns a reader for one read operation on db.
func NewMmapReader(db *badger.DB, d *ResidencySampler) *MmapReader {
	if !d.shouldCheck() {
		d = nil
	}
	return &MmapReader{db: db, sampler: d}
}

// Add queues v and returns its index for Value. It may read previously queued values.
func (m *MmapReader) Add(v ValueLocation) int {
	if len(m.pending) > 0 {
		first, last := m.pending[0], m.pending[len(m.pending)-1]
		if v.File != first.File || v.Offset < last.Offset ||
			v.Offset+int64(v.Bytes) > pageOf(first.Offset)+maxSpanBytes {
			m.Read()
		}
	}
	m.pending = append(m.pending, v)
	return len(m.values) + len(m.pending) - 1
}

// Value returns value n after Read. The result is empty if the value is missing or unreadable.
func (m *MmapReader) Value(n int) []byte { return m.values[n] }

// pageOf rounds offset down to a page boundary.
func pageOf(offset int64) int64 { return offset / pageBytes * pageBytes }

// Read reads all queued values.
func (m *MmapReader) Read() {
	all, read := m.pending, len(m.values)
	if len(all) == 0 {
		return
	}
	m.pending, m.values = all[:0], append(m.values, make([][]byte, len(all))...)
	compat.WithMapping(m.db, all[0].File, func(file []byte) {
		if m.sampler != nil {
			m.populateMissing(file, all)
		}
		_ = recoverFault(func() { copyValues(m.values[read:], file, all) }) // unread values remain nil
	})
}

func copyValues(values [][]byte, file []byte, all []ValueLocation) {
	for i, v := range all {
		if end := v.Offset + int64(v.Bytes); end <= int64(len(file)) {
			b := make([]byte, v.Bytes)
			copy(b, file[v.Offset:end])
			values[i] = b
		}
	}
}

// populateMissing faults in the values that have non-resident pages. It checks residency first,
// because populating costs as much as reading.
func (m *MmapReader) populateMissing(file []byte, all []ValueLocation) {
	last := all[len(all)-1]
	begin, end := pageOf(all[0].Offset), last.Offset+int64(last.Bytes)
	if end > int64(len(file)) || end-begin > maxSpanBytes || !mincore(file[begin:end], m.pages[:]) {
		return
	}
	for i, v := range all {
		from, to := pageOf(v.Offset), v.Offset+int64(v.Bytes)
		for page := from; page < to; page += pageBytes {
			if m.pages[(page-begin)/pageBytes]&1 == 0 {
				m.sampler.forcedChecks.Store(checksAfterMiss)
				if populatePages(file[from:to]) {
					all[i].Bytes = 0 // an empty value fails to decode
				}
				break
			}
		}
	}
}

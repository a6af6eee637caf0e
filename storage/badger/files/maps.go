package files

import (
	"sync/atomic"

	"github.com/dgraph-io/badger/v4"

	"github.com/troupe-mq/troupe/storage/badger/internal/compat"
)

// Maps reads small values through Badger's maps, many at a time and past Badger, whom a sector that
// the disk cannot read would take by surprise (see Touch). A page that is not there stops a
// processor of Go's, with all that it has to do, for as long as the disk takes; a system call that
// waits for it stops one thread. So what is missing is brought into memory before.
type Maps struct {
	db     *badger.DB
	doubt  *Doubt  // nil: all is taken to be in memory
	next   []Value // of one file, in order, that are about to be read
	values [][]byte
	pages  [spanBytes/pageBytes + 1]byte
}

// spanBytes is how far apart the first and the last value may lie that are read at once.
const spanBytes = 1 << 20

// Doubt says which readings ask whether all is in memory. Where it is, to ask costs a fifth of the
// reading: then one in some asks, and all do for a while once something was missing.
type Doubt struct {
	reads atomic.Uint32 // runs over
	left  atomic.Int32
}

const (
	askEvery = 16
	askAfter = 64
)

func (d *Doubt) asks() bool {
	if d.left.Load() > 0 {
		d.left.Add(-1)
		return true
	}
	return d.reads.Add(1)%askEvery == 1
}

// NewMaps returns one for the next reading of a database.
func NewMaps(db *badger.DB, d *Doubt) *Maps {
	if !d.asks() {
		d = nil
	}
	return &Maps{db: db, doubt: d}
}

// Add has a value read, by Read at the latest, and returns its number.
func (m *Maps) Add(v Value) int {
	if len(m.next) > 0 {
		first, last := m.next[0], m.next[len(m.next)-1]
		if v.File != first.File || v.Offset < last.Offset || v.Offset+int64(v.Bytes) > pageOf(first.Offset)+spanBytes {
			m.Read()
		}
	}
	m.next = append(m.next, v)
	return len(m.values) + len(m.next) - 1
}

// Value returns the value with a number once Read has read it; nothing if it is not there, or the
// disk cannot read it.
func (m *Maps) Value(n int) []byte { return m.values[n] }

// pageOf is where the page begins that holds an offset.
func pageOf(offset int64) int64 { return offset / pageBytes * pageBytes }

// Read reads all that was added.
func (m *Maps) Read() {
	all, read := m.next, len(m.values)
	if len(all) == 0 {
		return
	}
	m.next, m.values = all[:0], append(m.values, make([][]byte, len(all))...)
	compat.WithMapping(m.db, all[0].File, func(file []byte) {
		if m.doubt != nil {
			m.bring(file, all)
		}
		_ = survive(func() { copyValues(m.values[read:], file, all) }) // what is left out is not there
	})
}

func copyValues(values [][]byte, file []byte, all []Value) {
	for i, v := range all {
		if end := v.Offset + int64(v.Bytes); end <= int64(len(file)) {
			b := make([]byte, v.Bytes)
			copy(b, file[v.Offset:end])
			values[i] = b
		}
	}
}

// bring has what is missing of some values in the map of their file. To ask what is there costs
// little, and to bring it as much as to read it.
func (m *Maps) bring(file []byte, all []Value) {
	last := all[len(all)-1]
	begin, end := pageOf(all[0].Offset), last.Offset+int64(last.Bytes)
	if end > int64(len(file)) || end-begin > spanBytes || !cached(file[begin:end], m.pages[:]) {
		return
	}
	for i, v := range all {
		from, to := pageOf(v.Offset), v.Offset+int64(v.Bytes)
		for page := from; page < to; page += pageBytes {
			if m.pages[(page-begin)/pageBytes]&1 == 0 {
				m.doubt.left.Store(askAfter)
				if populate(file[from:to]) {
					all[i].Bytes = 0 // which is no entry
				}
				break
			}
		}
	}
}

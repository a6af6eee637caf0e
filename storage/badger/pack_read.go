package badger

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"syscall"

	"github.com/dgraph-io/badger/v4"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/badger/internal/extent"
	"github.com/troupe-mq/troupe/storage/iosched"
)

// minAllocBytes is the minimum size of a read into a caller's buffer.
const minAllocBytes = 8 << 10

// logReader reads a replica's log at one version. It uses pread for both kinds of pack.
type logReader struct {
	txn     *badger.Txn
	record  replicaRecord
	alloc   func(bytes int) []byte // may be nil
	values  *files.ValueLogReader
	extents *extent.Reader
	pooled  *readBuffer // nil until needed

	io     *iosched.Scheduler
	class  iosched.Class // of cache misses
	window readWindow

	peekBytes int // see storage.ReadOptions

	entries  []*raftpb.Entry
	maxBytes int64
	budget   int64 // remaining data bytes; negative once the result is complete
}

// readBuffer can hold any pack that has more than one entry.
type readBuffer [sealBytes + packKeyBytes + storage.MaxPackEntries*entryHeaderBytes + storage.MaxPackBytes]byte

var readBuffers = sync.Pool{New: func() any { return new(readBuffer) }}

// newLogReader returns a reader of the Maintenance class, which the caller must close.
func (s *Store) newLogReader(txn *badger.Txn, h replicaRecord, alloc func(bytes int) []byte) *logReader {
	return &logReader{
		txn:     txn,
		record:  h,
		alloc:   alloc,
		values:  files.NewValueLogReader(s.options.Dir),
		extents: s.extents.dir.NewReader(),
		io:      s.io,
		class:   iosched.Maintenance,
	}
}

func (r *logReader) close() {
	r.window.close()
	r.values.Close()
	r.extents.Close()
	if r.pooled != nil {
		readBuffers.Put(r.pooled)
	}
}

// read returns a prefix of want, limited to maxBytes but at least one entry. With an error, it
// may return the entries that precede the failure.
func (r *logReader) read(want indexRange, maxBytes uint64) ([]*raftpb.Entry, error) {
	r.entries = nil
	r.maxBytes = int64(min(maxBytes, math.MaxInt64))
	r.budget = r.maxBytes

	first := want.from
	for want.count() > 0 && r.budget >= 0 {
		live, ok := r.record.spanAt(want.generation, want.from)
		if !ok {
			return nil, missingEntryError(r.record.State.Replica, want.from)
		}
		if err := r.readSpan(live, live.intersect(want)); err != nil {
			return r.entries, err
		}
		want.from = first + uint64(len(r.entries))
	}
	return r.entries, nil
}

func missingEntryError(r storage.ReplicaID, index uint64) error {
	return fmt.Errorf("entry %d of replica %d: %w: index record is missing or invalid", index, r, storage.ErrCorrupt)
}

// readSpan reads a prefix of want, which is part of a live span.
func (r *logReader) readSpan(live span, want indexRange) error {
	refs, err := r.locatePacks(span{indexRange: want, epoch: live.epoch}, uint64(r.budget))
	if err != nil {
		return err
	}

	before := len(r.entries)
	err = r.readPacks(refs, want)
	d := storage.DamageOf(err)
	if d == nil {
		return err
	}

	want.from += uint64(len(r.entries) - before)
	failed := refs[slices.IndexFunc(refs, func(p packRef) bool { return p.to > want.from })]
	return r.readFromOtherPacks(failed, d.Within(live.from, live.to-1), want)
}

// readPacks reads a prefix of want from the packs that cover it.
func (r *logReader) readPacks(refs []packRef, want indexRange) error {
	r.window.packs = refs
	defer r.window.close()

	first := want.from - uint64(len(r.entries))
	for i := 0; i < len(refs) && r.budget >= 0; i++ {
		p := refs[i]
		err := r.readPack(p, p.intersect(want))
		r.window.advance()
		want.from = first + uint64(len(r.entries))
		if storage.DamageOf(err) != nil {
			return err
		}
		if err != nil {
			return fmt.Errorf("entry %d of replica %d in %s: %w", want.from, p.replica, p.fileName(), err)
		}
	}
	return nil
}

// locatePacks returns at least one pack. The packs cover a prefix of want with about maxBytes. They
// can overlap; see pack_overlap.go.
func (r *logReader) locatePacks(want span, maxBytes uint64) ([]packRef, error) {
	var refs []packRef
	var bytes uint64
	replica := r.record.State.Replica
	seek := seekKey(replica, want, want.from)
	err := scanKeys(r.txn, seek[:epochPrefixBytes], seek, func(item *badger.Item) bool {
		p, err := decodePackRef(item)
		if err != nil {
			return false
		}
		if p.from > want.from || p.to <= want.from {
			// Keys are sorted by their last entry, so a longer pack that contains want.from can follow.
			return p.to <= want.from+storage.MaxPackEntries
		}

		refs = append(refs, p)
		bytes += p.dataBytes(want.indexRange)
		want.from = p.to
		return want.count() > 0 && bytes < maxBytes
	})

	if err == nil && len(refs) == 0 {
		err = missingEntryError(replica, want.from)
	}
	return refs, err
}

// readPack reads the entries in want that fit the budget. An entire pack needs one system call.
func (r *logReader) readPack(p packRef, want indexRange) error {
	var b []byte
	var shared bool
	isFirstEntry := want.count() == 1 && len(r.entries) == 0 // The budget never excludes it.
	readWhole := want == p.indexRange && (isFirstEntry || p.dataBytes(want) <= uint64(r.budget))
	if readWhole && r.peekBytes == 0 {
		b, shared = r.buffer(p.bytes, want)
	} else {
		b = make([]byte, p.headerBytes())
	}
	table, err := r.readHeader(p, b)
	if err != nil {
		return p.damage(p.indexRange, 0, err)
	}

	want, offset, length := r.applyBudget(table, want)
	if r.peekBytes > 0 {
		return r.peekEntries(p, table, want, offset)
	}

	b = b[p.headerBytes():]
	if len(b) < length {
		b, shared = r.buffer(length, want)
		if err := r.readAt(p, b, p.headerBytes()+offset); err != nil {
			return p.damage(want, table.term(want.from), err)
		}
	}

	for i := want.from; i < want.to; i++ {
		n := table.dataBytes(i)
		e, err := table.decodeEntry(i, b[:n:n])
		if err != nil {
			return p.damage(indexRange{from: i, to: i + 1}, table.term(i), err)
		}
		if shared {
			e.Data = bytes.Clone(e.Data)
		}
		r.entries = append(r.entries, e)
		b = b[n:]
	}
	return nil
}

// peekEntries reads the unverified start of the entries in want, whose data begins at offset.
func (r *logReader) peekEntries(p packRef, table entryTable, want indexRange, offset int) error {
	for i := want.from; i < want.to; i++ {
		b := make([]byte, min(r.peekBytes, table.dataBytes(i)))
		if len(b) > 0 {
			if err := r.readAt(p, b, p.headerBytes()+offset); err != nil {
				return p.damage(indexRange{from: i, to: i + 1}, table.term(i), err)
			}
		}
		r.entries = append(r.entries, table.newEntry(i, b))
		offset += table.dataBytes(i)
	}
	return nil
}

// readHeader fills b, which can extend beyond the header, from the start of p.
func (r *logReader) readHeader(p packRef, b []byte) (entryTable, error) {
	if err := r.readAt(p, b, 0); err != nil {
		return entryTable{}, err
	}
	return p.decodeHeader(b[:p.headerBytes()])
}

// damage converts err to a storage.Damage of some entries of p, if it indicates corruption.
// firstTerm is the term of the first of them, or 0 if it is unknown.
func (p packRef) damage(entries indexRange, firstTerm uint64, err error) error {
	if !errors.Is(err, storage.ErrCorrupt) {
		return err
	}

	d := &storage.Damage{
		Replica: p.replica,
		First:   entries.from,
		Last:    entries.to - 1,
		Cause:   fmt.Errorf("%s: %w", p.fileName(), err),
	}
	if d.First == d.Last {
		d.Term = firstTerm
	}
	return d
}

// applyBudget returns the prefix of want that fits the budget, and its position in the pack's data.
func (r *logReader) applyBudget(table entryTable, want indexRange) (prefix indexRange, offset, length int) {
	for i := table.from; i < want.from; i++ {
		offset += table.dataBytes(i)
	}

	for i := want.from; i < want.to; i++ {
		r.budget -= int64(table.dataBytes(i))
		isFirstEntry := i == want.from && len(r.entries) == 0
		if r.budget < 0 && !isFirstEntry {
			want.to = i
			break
		}
		length += table.dataBytes(i)
	}
	return want, offset, length
}

// buffer returns n bytes for the given entries. If shared is true, each entry must be copied, so
// that a caller that retains one entry does not retain its neighbors.
func (r *logReader) buffer(n int, entries indexRange) (b []byte, shared bool) {
	switch {
	case r.alloc != nil && n >= minAllocBytes:
		return r.alloc(n), false
	case r.alloc != nil || entries.count() == 1 || n > len(r.pooled):
		return make([]byte, n), false
	case r.pooled == nil:
		r.pooled = readBuffers.Get().(*readBuffer)
	}
	return r.pooled[:n], true
}

// readAt fills b from an offset within a pack. The caller must verify the data.
func (r *logReader) readAt(p packRef, b []byte, offset int) error {
	r.admit(p, offset, len(b))
	if p.isExtent() {
		return packReadError(r.extents.ReadAt(p.extent, b, offset))
	}
	if err := r.values.ReadAt(p.value, b, offset); err == nil || errors.Is(err, syscall.EIO) {
		return packReadError(err)
	}

	// The read may have failed for lack of a file descriptor. Badger already has the file open,
	// so getValue does not need one.
	value, err := getValue(r.txn, p.key())
	if err == nil && copy(b, value[min(offset, len(value)):]) < len(b) {
		return packReadError(errPackLength)
	}
	return notFoundAsCorrupt(err)
}

// packReadError wraps err with storage.ErrCorrupt unless it is nil or transient.
func packReadError(err error) error {
	if err == nil {
		return nil
	}
	err = classifyReadError(err)
	if errors.Is(err, errTransient) {
		return err
	}
	return fmt.Errorf("%w: %w", storage.ErrCorrupt, err)
}

// scanKeys calls f for the keys with the given prefix, starting at seek, until f returns false. f
// must not block, because an open iterator retains memtables and tables.
func scanKeys(txn *badger.Txn, prefix, seek []byte, f func(*badger.Item) bool) (err error) {
	defer func() {
		// NewIterator panics after a write failure. See compat.UnblockWriters.
		if cause := recover(); cause == badger.ErrDBClosed {
			err = fmt.Errorf("storage/badger: read after a write failure: %w", badger.ErrDBClosed)
		} else if cause != nil {
			panic(cause)
		}
	}()

	it := txn.NewIterator(badger.IteratorOptions{Prefix: prefix})
	defer it.Close()
	it.Seek(seek)
	for it.Valid() && f(it.Item()) {
		it.Next()
	}
	return nil
}

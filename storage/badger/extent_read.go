package badger

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"sync"

	"github.com/dgraph-io/badger/v4"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/badger/internal/extent"
)

// logReader performs one read of a replica's current log, across packed and loose entries.
type logReader struct {
	store  *Store
	txn    *badger.Txn
	record replicaRecord
	alloc  func(bytes int) []byte // may be nil

	entries []*raftpb.Entry
	budget  int64 // remaining data bytes; negative once the result is complete
}

// read returns entries [lo, hi), limited to maxBytes but at least one entry.
func (r *logReader) read(lo, hi, maxBytes uint64) (_ []*raftpb.Entry, err error) {
	r.entries, r.budget = nil, int64(min(maxBytes, math.MaxInt64))
	rest := indexRange{r.record.State.Generation, lo, hi}
	for ; err == nil && rest.count() > 0 && r.budget >= 0; rest.from = lo + uint64(len(r.entries)) {
		if s, ok := r.record.spanAt(rest.generation, rest.from); ok {
			err = r.readPacked(span{s.intersect(rest), s.epoch})
		} else {
			err = r.readLoose(r.record.looseWithin(rest)[0])
		}
	}
	return r.entries, err
}

func (r *logReader) readLoose(want indexRange) error {
	s := r.store
	log := files.NewValueLogReader(s.options.Dir)
	defer log.Close()
	loose := &entryReader{
		txn:   r.txn,
		state: r.record.State,
		log:   log,
		alloc: r.alloc,
	}
	// With extents, loose entries are few and far apart. A page fault would read their neighbors too.
	if !s.extents.writable.Load() {
		loose.maps = files.NewMmapReader(s.db, &s.residency)
	}
	if r.alloc == nil {
		loose.alloc = func(bytes int) []byte { return make([]byte, bytes) }
	}
	entries, err := loose.readRange(want.from, want.to, uint64(r.budget))
	for _, e := range entries {
		if r.budget -= int64(len(e.Data)); r.budget >= 0 || len(r.entries) == 0 {
			r.entries = append(r.entries, e)
		}
	}
	if uint64(len(entries)) < want.count() {
		r.budget = -1
	}
	return err
}

// readPacked reads a prefix of want. It prefetches about twice the budget, which covers the next
// call of a sequential reader.
func (r *logReader) readPacked(want span) error {
	refs, err := r.locateExtents(want, 2*uint64(r.budget))
	if err != nil {
		return err
	}
	file := r.store.extents.dir.NewReader()
	defer file.Close()
	if len(refs) > 1 {
		for _, x := range refs {
			file.Prefetch(x.at)
		}
	}
	for i := 0; i < len(refs) && r.budget >= 0; i++ {
		x, part := refs[i], refs[i].intersect(want.indexRange)
		next := part.from - uint64(len(r.entries))
		if err := r.readExtent(file, x, part); err != nil {
			return fmt.Errorf("entry %d of replica %d in extent file %s: %w",
				next+uint64(len(r.entries)), x.replica, extent.FileName(x.at.File), err)
		}
	}
	return nil
}

// locateExtents returns at least one extent. The extents are consecutive, start at want.from and
// hold about maxBytes.
func (r *logReader) locateExtents(want span, maxBytes uint64) (refs []extentRef, _ error) {
	replica := r.record.State.Replica
	seek, bytes := extentKey(replica, want, want.from), uint64(0)
	err := scanKeys(r.txn, seek[:extentKeyBytes-8], seek, func(item *badger.Item) bool {
		x, err := decodeExtentRef(item)
		if err != nil || x.from > want.from {
			return false
		}
		refs, bytes = append(refs, x), bytes+x.dataBytes(want.indexRange)
		want.from = x.to
		return want.count() > 0 && bytes < maxBytes
	})
	if err == nil && len(refs) == 0 {
		err = fmt.Errorf("entry %d of replica %d: %w: extent index record is missing or invalid",
			want.from, replica, storage.ErrCorrupt)
	}
	return refs, err
}

// readExtent reads the header of x, and then the entries in want that fit the budget.
func (r *logReader) readExtent(file *extent.Reader, x extentRef, want indexRange) error {
	header := make([]byte, x.headerBytes())
	if err := file.ReadAt(x.at, header, 0); err != nil {
		return extentReadError(err)
	}
	sizes, err := x.decodeHeader(header)
	if err != nil {
		return err
	}
	offset, length := len(header), 0
	for i := range want.from - x.from {
		offset += entryOverheadBytes + sizes.at(i)
	}
	for i := want.from; i < want.to; i++ {
		size := sizes.at(i - x.from)
		if r.budget -= int64(size); r.budget < 0 && (length > 0 || len(r.entries) > 0) {
			break
		}
		length += entryOverheadBytes + size
	}
	var b []byte
	var pooled *readBuffer
	switch {
	case r.alloc != nil && length >= minLargeValueBytes:
		b = r.alloc(length)
	case length > entryOverheadBytes+sizes.at(want.from-x.from) && length <= len(pooled):
		// Copy each entry, so that a caller that retains one entry does not retain its neighbors.
		pooled = readBuffers.Get().(*readBuffer)
		defer readBuffers.Put(pooled)
		b = pooled[:length]
	default:
		b = make([]byte, length)
	}
	if err := file.ReadAt(x.at, b, offset); err != nil {
		return extentReadError(err)
	}
	for i := want.from; len(b) > 0; i++ {
		n := entryOverheadBytes + sizes.at(i-x.from)
		e, err := decodeEntry(b[:n:n], i)
		if err != nil {
			return err
		}
		if pooled != nil {
			e.Data = bytes.Clone(e.Data)
		}
		r.entries, b = append(r.entries, e), b[n:]
	}
	return nil
}

// readBuffer can hold the entries of any extent that has more than one entry.
type readBuffer [maxExtentBytes + maxExtentEntries*entryOverheadBytes]byte

var readBuffers = sync.Pool{New: func() any { return new(readBuffer) }}

// extentReadError wraps err with storage.ErrCorrupt unless it is transient.
func extentReadError(err error) error {
	if err = classifyReadError(err); errors.Is(err, errTransient) {
		return err
	}
	return fmt.Errorf("%w: %w", storage.ErrCorrupt, err)
}

// scanKeys calls f for the keys with the given prefix, starting at seek, until f returns false. f
// must not block, because an open iterator delays the deletion of value log files.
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

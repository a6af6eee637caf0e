package compat

import (
	"reflect"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/ristretto/v2/z"
)

const (
	// memtableEntryBytes bounds the framing of a memtable log entry that Txn.size does not count.
	memtableEntryBytes = 8
	// memtableTrailerBytes bounds the entry that ends a transaction, and the zeros after it.
	memtableTrailerBytes = 128
)

// MappedRange is the part [From, To) of a memory-mapped file. It can exceed the mapping.
type MappedRange struct {
	File     *z.MmapFile
	From, To int64
}

// CommitRanges returns the ranges of the value log and of the memtable's log that the commit of txn
// will write, unless the memtable is full. valueLogBytes is the size of its value log entries. No
// write may be in progress.
func CommitRanges(txn *badger.Txn, valueLogBytes int64) [2]MappedRange {
	t := reflect.ValueOf(txn)
	db := *fields.db.addr(t)

	vlog := fields.vlog.value(reflect.ValueOf(db))
	values := MappedRange{
		File: activeValueLogMapping(db),
		From: int64(fields.writableLogOffset.addr(vlog).Load()),
	}
	values.To = values.From + valueLogBytes

	wal := fields.wal.value(fields.mt.value(reflect.ValueOf(db)))
	keys := MappedRange{File: *fields.mmapFile.addr(wal), From: int64(*fields.writeAt.addr(wal))}
	framingBytes := *fields.count.addr(t)*memtableEntryBytes + memtableTrailerBytes
	keys.To = keys.From + *fields.size.addr(t) + framingBytes

	return [2]MappedRange{values, keys}
}

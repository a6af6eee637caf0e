package compat

import (
	"encoding/binary"
	"errors"
	"io/fs"
	"os"
	"reflect"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/ristretto/v2/z"
)

const (
	bitValuePointer   = 1 << 1 // set in Item.meta if the value is stored in the value log
	valuePointerBytes = 12
)

// ValuePointer locates a value log entry, including its header, key and checksum.
type ValuePointer struct{ File, Length, Offset uint32 }

// ValuePointerOf returns the location of item's value, or false if the value is stored in the LSM
// tree. A malformed pointer is returned with file number 0, which never exists.
func ValuePointerOf(item *badger.Item) (ValuePointer, bool) {
	v := reflect.ValueOf(item)
	return DecodeValuePointer(*fields.meta.addr(v), *fields.vptr.addr(v))
}

// DecodeValuePointer is like ValuePointerOf for the flags and the value of an entry in the LSM tree.
func DecodeValuePointer(meta byte, b []byte) (ValuePointer, bool) {
	if meta&bitValuePointer == 0 {
		return ValuePointer{}, false
	}
	if len(b) != valuePointerBytes {
		return ValuePointer{}, true
	}

	order := binary.NativeEndian
	return ValuePointer{File: order.Uint32(b), Length: order.Uint32(b[4:]), Offset: order.Uint32(b[8:])}, true
}

// DatabaseOf returns the database from which item was read.
func DatabaseOf(item *badger.Item) *badger.DB {
	txn := *fields.txn.addr(reflect.ValueOf(item))
	return *fields.db.addr(reflect.ValueOf(txn))
}

// SealValueLog makes the next write start a new value log file when it ends, unless the active file
// is empty. No write may be in progress.
func SealValueLog(db *badger.DB) {
	if *activeValueLogEntries(db) > 0 {
		ForceSealValueLog(db)
	}
}

// ForceSealValueLog is like SealValueLog, but also applies to an empty file, which the next write
// is expected to fill.
func ForceSealValueLog(db *badger.DB) {
	// Badger has no public operation for this, but it starts a new file after a write if the entry
	// count exceeds the maximum.
	*activeValueLogEntries(db) = db.Opts().ValueLogMaxEntries + 1
}

func activeValueLogEntries(db *badger.DB) *uint32 {
	return fields.numEntriesWritten.addr(fields.vlog.value(reflect.ValueOf(db)))
}

// ActiveValueLog returns the value log file that db writes. It may be called only between writes,
// or by a logger that is handling [ValuesWritten].
func ActiveValueLog(db *badger.DB) *os.File { return activeValueLogMapping(db).Fd }

func activeValueLogMapping(db *badger.DB) *z.MmapFile {
	return *fields.mmapFile.addr(valueLogFile(db, ActiveValueLogNumber(db)))
}

// ActiveValueLogNumber returns the number of the file that ActiveValueLog returns.
func ActiveValueLogNumber(db *badger.DB) uint32 {
	return *fields.maxFid.addr(fields.vlog.value(reflect.ValueOf(db)))
}

// RemoveValueLog deletes the sealed value log file at path, and makes db close it. Badger's GC would
// read the file first. Concurrent and later reads of its values fail safely. The call may be repeated
// after an error, and must not run concurrently with itself or DB.Close.
func RemoveValueLog(db *badger.DB, number uint32, path string) error {
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	file := valueLogFile(db, number)
	if !file.IsValid() {
		return nil
	}

	vlog := fields.vlog.value(reflect.ValueOf(db))
	filesLock := fields.filesLock.addr(vlog)
	filesMap := fields.filesMap.value(vlog)
	filesLock.Lock()
	writable(filesMap).SetMapIndex(reflect.ValueOf(number), reflect.Value{})
	filesLock.Unlock()

	lock := fields.lock.addr(file)
	lock.Lock() // waits for the readers of the file
	defer lock.Unlock()
	m := *fields.mmapFile.addr(file)
	mapping := m.Data
	m.Data = nil
	return errors.Join(z.Munmap(mapping), m.Fd.Close())
}

// UnmapSealedValueLog unmaps a value log file, unless it is active or deleted. Badger would keep it
// mapped, and before Linux 6.14, only unmapping frees the page tables, which cost 2 MiB per GiB.
// Afterwards, Badger cannot read the file's values; use WithValueLog. A failure only costs memory,
// so it is ignored. The call must not run concurrently with a write or DB.Close.
//
// Invariant: the mapping of a sealed file is used and replaced only under the file's lock. Badger
// takes that lock to read a value (getFileRLocked), to truncate the file when it seals it
// (doneWriting), to delete it (deleteLogFile) and to close it (valueLog.Close), and so does
// RemoveValueLog. Without the lock, Badger changes mappings only in Open and for the active file.
func UnmapSealedValueLog(db *badger.DB, number uint32) {
	if number == ActiveValueLogNumber(db) {
		return
	}
	file := valueLogFile(db, number)
	if !file.IsValid() {
		return
	}

	lock := fields.lock.addr(file)
	lock.Lock()
	defer lock.Unlock()
	m := *fields.mmapFile.addr(file)
	if m.Data == nil {
		return // RemoveValueLog took the lock first
	}

	// Badger's Close fails without a mapping. One byte is too short for any value, so it is never
	// accessed and needs no page table.
	if placeholder, err := z.Mmap(m.Fd, false, 1); err == nil {
		_ = z.Munmap(m.Data)
		m.Data = placeholder
	}
}

// WithValueLog calls f with Badger's descriptor of a value log file, or returns fs.ErrNotExist. It
// holds the file's read lock during the call; f must not retain the descriptor.
func WithValueLog(db *badger.DB, number uint32, f func(*os.File) error) error {
	file := valueLogFile(db, number)
	if !file.IsValid() {
		return fs.ErrNotExist
	}

	lock := fields.lock.addr(file)
	lock.RLock()
	defer lock.RUnlock()
	return f((*fields.mmapFile.addr(file)).Fd)
}

// valueLogFile returns a *badger.logFile, or the zero Value if the file does not exist.
func valueLogFile(db *badger.DB, number uint32) reflect.Value {
	vlog := fields.vlog.value(reflect.ValueOf(db))
	lock := fields.filesLock.addr(vlog)
	lock.RLock()
	defer lock.RUnlock()
	return fields.filesMap.value(vlog).MapIndex(reflect.ValueOf(number))
}

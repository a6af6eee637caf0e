package compat

import (
	"errors"
	"fmt"
	"reflect"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/ristretto/v2/z"
)

// fields locates the private fields of the linked Badger. It is valid only if errLayout is nil.
var fields, errLayout = resolveLayout(
	reflect.TypeFor[badger.DB](), reflect.TypeFor[badger.Txn](), reflect.TypeFor[badger.Item]())

// layout lists every private field that Troupe accesses, under Badger's name for the field.
type layout struct {
	// DB
	isClosed                          field[atomic.Uint32]
	flushCond                         field[*sync.Cond]
	flushChan, lc, manifest, mt, vlog opaqueField
	// memTable
	wal opaqueField
	// levelsController and levelHandler
	levels  opaqueField
	l0stall field[*sync.Cond]
	// manifestFile
	deletionsRewriteThreshold field[int]
	// valueLog
	filesMap                  opaqueField
	maxFid, numEntriesWritten field[uint32]
	filesLock                 field[sync.RWMutex]
	writableLogOffset         field[atomic.Uint32]
	// logFile
	lock     field[sync.RWMutex]
	mmapFile field[*z.MmapFile]
	writeAt  field[uint32]
	// Txn
	db          field[*badger.DB]
	size, count field[int64]
	// Item
	meta field[byte]
	vptr field[[]byte]
	txn  field[*badger.Txn]
}

// resolveLayout looks up all fields and verifies their types. It never panics.
func resolveLayout(db, txn, item reflect.Type) (layout, error) {
	var l layout
	err := errors.Join(
		l.isClosed.resolve(db, "isClosed"),
		l.flushCond.resolve(db, "flushCond"),
		l.flushChan.resolve(db, "flushChan", "chan *badger.memTable"),
		l.lc.resolve(db, "lc", "*badger.levelsController"),
		l.manifest.resolve(db, "manifest", "*badger.manifestFile"),
		l.mt.resolve(db, "mt", "*badger.memTable"),
		l.vlog.resolve(db, "vlog", "badger.valueLog"),
		l.db.resolve(txn, "db"),
		l.size.resolve(txn, "size"),
		l.count.resolve(txn, "count"),
		l.meta.resolve(item, "meta"),
		l.vptr.resolve(item, "vptr"),
		l.txn.resolve(item, "txn"),
	)
	if err != nil {
		return l, err
	}

	// Each step descends into the types that the previous step verified.
	err = errors.Join(
		l.levels.resolve(l.lc.typ.Elem(), "levels", "[]*badger.levelHandler"),
		l.deletionsRewriteThreshold.resolve(l.manifest.typ.Elem(), "deletionsRewriteThreshold"),
		l.wal.resolve(l.mt.typ.Elem(), "wal", "*badger.logFile"),
		l.maxFid.resolve(l.vlog.typ, "maxFid"),
		l.filesMap.resolve(l.vlog.typ, "filesMap", "map[uint32]*badger.logFile"),
		l.numEntriesWritten.resolve(l.vlog.typ, "numEntriesWritten"),
		l.filesLock.resolve(l.vlog.typ, "filesLock"),
		l.writableLogOffset.resolve(l.vlog.typ, "writableLogOffset"),
	)
	if err != nil {
		return l, err
	}

	levelHandler, logFile := l.levels.typ.Elem().Elem(), l.filesMap.typ.Elem().Elem()
	err = errors.Join(
		l.l0stall.resolve(levelHandler, "l0stall"),
		l.lock.resolve(logFile, "lock"),
		l.mmapFile.resolve(logFile, "MmapFile"),
		l.writeAt.resolve(logFile, "writeAt"),
	)
	return l, err
}

// opaqueField is a struct field whose type is also private.
type opaqueField struct {
	index []int
	typ   reflect.Type
}

func (f *opaqueField) resolve(owner reflect.Type, name, typeName string) error {
	if owner.Kind() != reflect.Struct {
		return fmt.Errorf("type %s is not a struct", owner)
	}

	found, ok := owner.FieldByName(name)
	if !ok {
		return fmt.Errorf("field %s.%s does not exist", owner, name)
	}
	if found.Type.String() != typeName {
		return fmt.Errorf("field %s.%s has type %s, expected %s", owner, name, found.Type, typeName)
	}

	f.index = found.Index
	f.typ = found.Type
	return nil
}

// value returns the field of owner, which is an addressable struct or a pointer to a struct.
func (f *opaqueField) value(owner reflect.Value) reflect.Value {
	return reflect.Indirect(owner).FieldByIndex(f.index)
}

// writable removes the restrictions that package reflect places on an unexported field.
func writable(v reflect.Value) reflect.Value {
	return reflect.NewAt(v.Type(), unsafe.Pointer(v.UnsafeAddr())).Elem()
}

// field is a private struct field of type T.
type field[T any] struct{ opaque opaqueField }

func (f *field[T]) resolve(owner reflect.Type, name string) error {
	return f.opaque.resolve(owner, name, reflect.TypeFor[T]().String())
}

// addr returns the address of the field in owner.
func (f *field[T]) addr(owner reflect.Value) *T {
	return (*T)(unsafe.Pointer(f.opaque.value(owner).UnsafeAddr()))
}

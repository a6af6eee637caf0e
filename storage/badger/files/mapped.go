package files

import (
	"reflect"
	"sync"
	"unsafe"

	"github.com/dgraph-io/badger/v4"
)

// Where Badger's maps are is not exported; these are the fields of Badger 4.9.6 that say it.
// TestFullFilesTakeNoMemory notices other fields.
var (
	dbFiles     = pathOf(reflect.TypeFor[badger.DB](), "vlog", "filesMap")
	dbFilesLock = pathOf(reflect.TypeFor[badger.DB](), "vlog", "filesLock")
	logFile     = reflect.TypeFor[badger.DB]().FieldByIndex(dbFiles).Type.Elem().Elem()
	fileLock    = pathOf(logFile, "lock")
	fileMap     = pathOf(logFile, "MmapFile")
)

// pathOf returns where a field is, of a field, of a type.
func pathOf(t reflect.Type, names ...string) (index []int) {
	for _, name := range names {
		f, ok := t.FieldByName(name)
		if !ok {
			panic("storage/badger/files: " + t.String() + " has no field " + name + ": adapt mapped.go to this version of Badger")
		}
		index, t = append(index, f.Index...), f.Type
	}
	return index
}

// field returns a field that is not exported. It panics if that is of another type.
func field[T any](v reflect.Value, index []int) *T {
	f := v.FieldByIndex(index)
	return reflect.NewAt(f.Type(), unsafe.Pointer(f.UnsafeAddr())).Interface().(*T)
}

// lockAt returns a lock of Badger's.
func lockAt(v reflect.Value, index []int) *sync.RWMutex {
	return (*sync.RWMutex)(unsafe.Pointer(v.FieldByIndex(index).UnsafeAddr()))
}

// inMap calls f with a file of the value log as it is mapped, and keeps the map where it is
// meanwhile. It does not if there is none.
func inMap(of *badger.DB, number uint32, f func(file []byte)) {
	db := reflect.ValueOf(of).Elem()
	lock := lockAt(db, dbFilesLock)
	lock.RLock()
	file := db.FieldByIndex(dbFiles).MapIndex(reflect.ValueOf(number))
	lock.RUnlock()
	if !file.IsValid() || file.IsNil() {
		return
	}
	lock = lockAt(file.Elem(), fileLock)
	lock.RLock()
	defer lock.RUnlock()
	if m := file.Elem().FieldByIndex(fileMap); !m.IsNil() {
		f(m.Elem().FieldByName("Data").Bytes())
	}
}

// EmptyMaps has the full files of the value log take no memory of the process. Badger keeps every
// file mapped for as long as it is there, and what was written or read through a map is resident
// memory of the process, though the kernel has it in its cache in any case: after a flood, all of
// it was. Who reads there finds the pages in the cache. Badger's own lock on a file keeps that
// mapped meanwhile; one that is taken is left to the next time.
func EmptyMaps(of *badger.DB) {
	db := reflect.ValueOf(of).Elem()
	lock := lockAt(db, dbFilesLock)
	if !lock.TryRLock() {
		return
	}
	var all []reflect.Value
	newest, newestFile := uint64(0), 0
	for f := db.FieldByIndex(dbFiles).MapRange(); f.Next(); {
		if n := f.Key().Uint(); n > newest {
			newest, newestFile = n, len(all)
		}
		all = append(all, f.Value().Elem())
	}
	lock.RUnlock()
	for i, f := range all {
		if lock := lockAt(f, fileLock); i != newestFile && lock.TryRLock() {
			if m := f.FieldByIndex(fileMap); !m.IsNil() {
				empty(m.Elem().FieldByName("Data").Bytes())
			}
			lock.RUnlock()
		}
	}
}

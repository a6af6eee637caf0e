package files

import (
	"reflect"

	"github.com/dgraph-io/badger/v4"
)

// A transaction of Badger 4.9.6 writes what is in a map, in any order, and then what is in a list,
// which it has for keys that are set in several versions. Both are the same transaction.
// TestWriteLastChangesNothingButTheOrder notices if another version does otherwise.
var (
	txnMap  = pathOf(reflect.TypeFor[badger.Txn](), "pendingWrites")
	txnList = pathOf(reflect.TypeFor[badger.Txn](), "duplicateWrites")
)

// WriteLast has the values of some keys of a transaction lie behind all others in the value log, in
// this order. None of them is set, deleted or read in it afterwards. Keys that it does not have are
// passed over, and one key stays in the map: Badger commits nothing if that is empty.
func WriteLast(txn *badger.Txn, keys [][]byte) {
	v := reflect.ValueOf(txn).Elem()
	unordered := *field[map[string]*badger.Entry](v, txnMap)
	last := field[[]*badger.Entry](v, txnList)
	for _, key := range keys {
		if e, ok := unordered[string(key)]; ok && len(unordered) > 1 {
			delete(unordered, string(key))
			*last = append(*last, e)
		}
	}
}

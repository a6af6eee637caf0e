package compat

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/dgraph-io/badger/v4"
)

// WriteLast must commit the final value of every key, even if the caller lists all keys.
func TestWriteLastOnlyChangesOrder(t *testing.T) {
	dir := t.TempDir()
	db, err := badger.OpenManaged(badger.DefaultOptions(dir).WithLogger(nil).
		WithValueThreshold(16).WithValueLogFileSize(1 << 20))
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	value := func(s string) []byte { return bytes.Repeat([]byte(s), 40) }
	key := func(s string) []byte { return []byte(s) }
	txn := db.NewTransactionAt(0, true)
	err = errors.Join(txn.Set(key("a"), value("x")), txn.Set(key("a"), value("a")), txn.Set(key("b"), value("b")),
		txn.Set(key("c"), value("c")), txn.Set(key("gone"), value("g")), txn.Delete(key("gone")))
	WriteLast(txn, [][]byte{key("b"), key("gone"), key("none"), key("a"), key("a"), key("c")})
	if err := errors.Join(err, txn.CommitAt(1, nil)); err != nil {
		t.Fatal(err)
	}
	read := db.NewTransactionAt(1, false)
	defer read.Discard()
	for _, k := range []string{"a", "b", "c"} {
		item, err := read.Get(key(k))
		if err != nil {
			t.Fatalf("%s: %v", k, err)
		}
		if got, err := item.ValueCopy(nil); err != nil || !bytes.Equal(got, value(k)) {
			t.Errorf("%s is %q, %v", k, got, err)
		}
	}
	if _, err := read.Get(key("gone")); !errors.Is(err, badger.ErrKeyNotFound) {
		t.Errorf("deleted key: %v", err)
	}
	log, err := os.ReadFile(filepath.Join(dir, "000001.vlog"))
	a, b, c := bytes.Index(log, value("a")), bytes.Index(log, value("b")), bytes.Index(log, value("c"))
	if err != nil || !(0 <= c && c < b && b < a) {
		t.Errorf("a, b and c are at offsets %d, %d and %d, want c first and a last; %v", a, b, c, err)
	}
}

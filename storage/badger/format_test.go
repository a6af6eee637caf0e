package badger

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dgraph-io/badger/v4"

	"github.com/troupe-mq/troupe/storage"
)

// A directory of a newer format is not opened, and nothing in it is changed: with the build that
// wrote it, it is whole.
func TestANewerFormatIsRefused(t *testing.T) {
	dir := filled(t)
	s := opened(t, dir)
	if err := s.WriteNode(storage.Node{NodeID: 1, Incarnation: 7}); err != nil {
		t.Fatal(err)
	}
	closed(t, s)
	set := func(f uint32) {
		behind(t, dir, func(txn *badger.Txn) error {
			return txn.Set(formatKey, sealValue(binary.BigEndian.AppendUint32(newValueBuffer(4), f)))
		})
	}
	set(maxFormat + 1)
	for range 2 {
		if _, err := Open(testOptions(t, dir)); err == nil || !strings.Contains(err.Error(), "is of format 3, written by a newer build") {
			t.Fatalf("a store of format %d: %v", maxFormat+1, err)
		}
	}
	set(maxFormat)
	s = opened(t, dir)
	defer closed(t, s)
	if all, err := s.Replicas(); err != nil || len(all) != 3 || len(s.SuspectReplicas()) > 0 {
		t.Fatalf("afterwards: %v, %v, suspect %v", all, err, s.SuspectReplicas())
	}
}

// The first builds wrote no format: what they wrote is of format 1, and says so once this build has
// used it.
func TestAStoreWithoutAFormatIsTheFirst(t *testing.T) {
	dir := filled(t)
	s := opened(t, dir)
	stated := func() (found bool) {
		t.Helper()
		err := s.view(s.DurableVersion(), func(txn *badger.Txn) error {
			_, err := txn.Get(formatKey)
			found = err == nil
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		return found
	}
	if stated() {
		t.Fatal("the store says of which format it is before anything was marked as this build's")
	}
	if err := s.WriteNode(storage.Node{NodeID: 1, Incarnation: 7}); err != nil {
		t.Fatal(err)
	}
	if !stated() {
		t.Fatal("the store does not say of which format it is")
	}
	closed(t, s)
	closed(t, opened(t, dir))
}

// Builds that know format 1 open a store until its cluster is extended, and not after.
func TestTheFormatGoesUpWithTheCluster(t *testing.T) {
	s := opened(t, filled(t))
	defer closed(t, s)
	for _, extended := range []bool{false, true} {
		n := storage.Node{NodeID: 1, Incarnation: 7, Extended: extended}
		if err := s.WriteNode(n); err != nil {
			t.Fatal(err)
		}
		var inStore uint32
		err := s.view(s.DurableVersion(), func(txn *badger.Txn) error {
			value, err := getValue(txn, formatKey)
			if err != nil {
				return err
			}
			body, err := unsealValue(value)
			inStore = binary.BigEndian.Uint32(body)
			return err
		})
		file, bad := os.ReadFile(filepath.Join(s.options.Dir, identityName))
		if want := formatOf(n); err != nil || bad != nil || int(inStore) != want || !strings.Contains(string(file), fmt.Sprintf(`"Format":%d`, want)) {
			t.Errorf("extended %v: format %d, %v; %s, %v", extended, inStore, err, file, bad)
		}
	}
}

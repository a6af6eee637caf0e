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

// A store with a newer format is rejected and remains intact.
func TestOpenRejectsNewerFormat(t *testing.T) {
	dir := populatedDir(t)
	s := mustOpen(t, dir)
	if err := s.WriteNode(storage.Node{NodeID: 1, Incarnation: 7}); err != nil {
		t.Fatal(err)
	}
	mustClose(t, s)
	set := func(f uint32) {
		updateRawDB(t, dir, func(txn *badger.Txn) error {
			return txn.Set(formatKey, sealValue(binary.BigEndian.AppendUint32(newValueBuffer(4), f)))
		})
	}
	set(maxFormat + 1)
	for range 2 {
		if _, err := Open(testOptions(t, dir)); err == nil ||
			!strings.Contains(err.Error(), "has format 5, written by a newer build") {
			t.Fatalf("open store with unsupported format %d: got error %v", maxFormat+1, err)
		}
	}
	set(maxFormat)
	s = mustOpen(t, dir)
	defer mustClose(t, s)
	if all, err := s.Replicas(); err != nil || len(all) != 3 || len(s.SuspectReplicas()) > 0 {
		t.Fatalf("afterwards: %v, %v, suspect %v", all, err, s.SuspectReplicas())
	}
}

// Early builds wrote no format key. The key is added by the first WriteNode.
func TestMissingFormatKeyMeansFormat1(t *testing.T) {
	dir := populatedDir(t)
	s := mustOpen(t, dir)
	hasFormatKey := func() (found bool) {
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
	if hasFormatKey() {
		t.Fatal("format key exists before WriteNode")
	}
	if err := s.WriteNode(storage.Node{NodeID: 1, Incarnation: 7}); err != nil {
		t.Fatal(err)
	}
	if !hasFormatKey() {
		t.Fatal("format key is missing after WriteNode")
	}
	mustClose(t, s)
	mustClose(t, mustOpen(t, dir))
}

// The store keeps format 1, for older builds, until Node.Extended is set.
func TestFormatRaisedForExtendedCluster(t *testing.T) {
	s := mustOpen(t, populatedDir(t))
	defer mustClose(t, s)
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
		if want := formatOf(n); err != nil || bad != nil || int(inStore) != want ||
			!strings.Contains(string(file), fmt.Sprintf(`"Format":%d`, want)) {
			t.Errorf("extended %v: format %d, %v; %s, %v", extended, inStore, err, file, bad)
		}
	}
}

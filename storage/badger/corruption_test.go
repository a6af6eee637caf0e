package badger

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/dgraph-io/badger/v4"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/badger/internal/compat"
)

// populatedDir returns a closed store with replicas 1 to 3. Each has entries 11 to 50, of 1 to 9
// KiB, in packs of 10.
func populatedDir(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	s := mustOpen(t, dir)
	populate(t, s)
	mustClose(t, s)
	return dir
}

// populate writes the replicas of populatedDir.
func populate(t *testing.T, s *Store) {
	t.Helper()
	for r := storage.ReplicaID(1); r <= 3; r++ {
		p := storage.Position{Index: 10, Term: 5}
		a := storage.Append{
			State: storage.State{
				RaftGroup: 7,
				Replica:   r,
				Term:      5,
				Start:     p,
				Last:      storage.Position{Index: 50, Term: 5},
			},
			Checkpoint: &storage.Checkpoint{
				Position: p,
				Conf:     &raftpb.ConfState{Voters: []uint64{1}},
				Machine:  make([]byte, 3000),
			},
		}
		for i := uint64(11); i <= 50; i++ {
			e := crashEntry(r, i)
			e.Data = append(e.Data, make([]byte, 1000)...)
			if a.Entries, a.State.Last.Index = append(a.Entries, e), i; i%10 == 0 {
				mustWrite(t, s, a)
				a.Entries, a.Checkpoint = nil, nil
			}
		}
	}
}

// packOf returns the pack of entries [from, to) in the first generation and epoch.
func packOf(r storage.ReplicaID, from, to uint64) packRef {
	return packRef{replica: r, span: span{indexRange: indexRange{0, from, to}}}
}

// putRawPack stores the entries [from, to) of replica 2, as written by populatedDir.
func putRawPack(txn *badger.Txn, from, to uint64) error {
	var entries []*raftpb.Entry
	for i := from; i < to; i++ {
		e := crashEntry(2, i)
		e.Data = append(e.Data, make([]byte, 1000)...)
		entries = append(entries, e)
	}
	pack := &appendPacks(nil, 2, span{}, entries, placement{})[0]
	pack.encode()
	return new(Store).putPack(txn, pack)
}

func mustOpen(t *testing.T, dir string) *Store {
	t.Helper()
	return mustOpenWith(t, testOptions(t, dir))
}

func mustOpenWith(t *testing.T, o Options) *Store {
	t.Helper()
	s, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func mustClose(t *testing.T, s *Store) {
	t.Helper()
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
}

// updateRawDB runs f as the next Badger transaction, bypassing Store. It also sets versionKey,
// because compaction could otherwise erase a delete-only transaction and cause a false report of
// lost writes.
func updateRawDB(t *testing.T, dir string, f func(*badger.Txn) error) {
	t.Helper()
	o := testOptions(t, dir)
	o.setDefaults()
	db, err := badger.OpenManaged(o.badgerOptions(&failStopLogger{log: o.Logger, fatal: o.Fatal}))
	if err != nil {
		t.Fatal(err)
	}
	version := db.MaxVersion()
	txn := db.NewTransactionAt(version, true)
	if err := errors.Join(f(txn), txn.Set(versionKey, []byte{1}), txn.CommitAt(version+1, nil),
		db.Close()); err != nil {
		t.Fatal(err)
	}
}

// Each kind of corruption makes only replica 2 suspect, with a matching reason.
func TestCorruptionMakesOnlyAffectedReplicaSuspect(t *testing.T) {
	for _, c := range []struct {
		name    string
		corrupt func(*badger.Txn) error
		reason  string
	}{
		{"an entry is missing", func(txn *badger.Txn) error { return txn.Delete(packOf(2, 21, 31).key()) },
			"entry 21 is missing"},
		{"the first entry is missing", func(txn *badger.Txn) error { return txn.Delete(packOf(2, 11, 21).key()) },
			"entry 11 is missing"},
		{"the last entry is missing", func(txn *badger.Txn) error { return txn.Delete(packOf(2, 41, 51).key()) },
			"entry 41 is missing"},
		{"the record is missing", func(txn *badger.Txn) error { return txn.Delete(replicaKey('H', 2)) },
			"replica record is missing"},
		{"the record is torn", func(txn *badger.Txn) error { return txn.Set(replicaKey('H', 2), []byte("torn")) },
			"replica record:"},
		{"record of another replica", func(txn *badger.Txn) error {
			return txn.Set(replicaKey('H', 2),
				encodeRecord(replicaRecord{ReplicaStatus: storage.ReplicaStatus{State: storage.State{Replica: 3}}}))
		}, "belongs to replica 3"},
		{"an older record", func(txn *badger.Txn) error {
			return putRawPack(txn, 51, 52)
		}, "newer than the replica record"},
		{"the checkpoint is missing", func(txn *badger.Txn) error { return txn.Delete(chunkKey(2, 0)) }, "checkpoint:"},
		{"the checkpoint is torn", func(txn *badger.Txn) error { return txn.Set(chunkKey(2, 0), []byte("torn")) },
			"checkpoint:"},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := populatedDir(t)
			updateRawDB(t, dir, c.corrupt)
			checkOnlyReplica2Suspect(t, dir, c.reason)
		})
	}
}

// checkOnlyReplica2Suspect checks that replica 2 is suspect and unreadable across restarts, and
// that removing it leaves a healthy store.
func checkOnlyReplica2Suspect(t *testing.T, dir, reason string) {
	t.Helper()
	s := mustOpen(t, dir)
	suspect := s.SuspectReplicas()
	if err := suspect[2]; len(suspect) != 1 || !errors.Is(err, storage.ErrCorrupt) ||
		!strings.Contains(err.Error(), reason) {
		t.Fatalf("suspect: %v, want replica 2 and %q", suspect, reason)
	}
	if states, _ := s.Replicas(); len(states) != 2 || states[0].Replica != 1 || states[1].Replica != 3 {
		t.Fatalf("Replicas = %+v, want 1 and 3", states)
	}
	if _, err := s.Entries(2, 11, 12, 1); !errors.Is(err, storage.ErrCorrupt) {
		t.Fatalf("Entries of a suspect replica: got error %v", err)
	}
	for range 2 { // the status survives reopening
		mustClose(t, s)
		s = mustOpen(t, dir)
		if s.SuspectReplicas()[2] == nil {
			t.Fatal("replica 2 is no longer suspect")
		}
	}
	if err := s.Write([]storage.Append{{State: storage.State{RaftGroup: 7, Replica: 2}, Remove: true}}); err != nil {
		t.Fatal(err)
	}
	reclaimAll(t, s)
	if n := countPacks(t, s, 2); n != 0 {
		t.Fatalf("removed replica has %d entries, want 0", n)
	}
	mustClose(t, s)
	s = mustOpen(t, dir)
	if len(s.SuspectReplicas()) != 0 {
		t.Fatalf("got suspect replicas %v after removal, want none", s.SuspectReplicas())
	}
	mustClose(t, s)
}

func reclaimAll(t *testing.T, s *Store) {
	t.Helper()
	for more := true; more; {
		var err error
		if more, err = s.Reclaim(); err != nil {
			t.Fatal(err)
		}
	}
}

// countPacks returns the number of stored packs of replica r.
func countPacks(t *testing.T, s *Store, r storage.ReplicaID) (n int) {
	t.Helper()
	s.view(s.version, func(txn *badger.Txn) error {
		o := badger.DefaultIteratorOptions
		o.PrefetchValues, o.Prefix = false, replicaKey('L', r)
		it := txn.NewIterator(o)
		defer it.Close()
		for it.Rewind(); it.Valid(); it.Next() {
			n++
		}
		return nil
	})
	return n
}

// Badger has been observed to resurrect deleted keys with their old versions. The store must delete
// them again.
func TestResurrectedKeysAreDeletedAgain(t *testing.T) {
	dir := populatedDir(t)
	s := mustOpen(t, dir)
	state := storage.State{
		RaftGroup: 7,
		Replica:   2,
		Term:      5,
		Start:     storage.Position{Index: 20, Term: 5},
		Last:      storage.Position{Index: 40, Term: 5},
	}
	at := storage.Position{Index: 30, Term: 5}
	if err := s.Write([]storage.Append{
		{State: state, Checkpoint: &storage.Checkpoint{Position: at, Conf: &raftpb.ConfState{}}},
	}); err != nil {
		t.Fatal(err)
	}
	mustClose(t, s)
	// Write the record last, so that the keys have older versions.
	updateRawDB(t, dir, func(txn *badger.Txn) error {
		return errors.Join(putRawPack(txn, 15, 16), putRawPack(txn, 45, 46), // trimmed and truncated
			putRawPack(txn, 21, 23), putRawPack(txn, 33, 36)) // merged
	})
	updateRawDB(t, dir, func(txn *badger.Txn) error { return txn.Set(replicaKey('H', 2), encodeRecord(s.records[2])) })
	s = mustOpen(t, dir)
	defer mustClose(t, s)
	if suspect := s.SuspectReplicas(); len(suspect) != 0 {
		t.Fatalf("suspect: %v", suspect)
	}
	reclaimAll(t, s)
	if n := countPacks(t, s, 2); n != 4 {
		t.Fatalf("%d keys are left, want those of entries 21 to 40", n)
	}
	for lo := uint64(21); lo < 41; lo++ {
		entries, err := s.Entries(2, lo, 41, 1<<30)
		if err != nil || len(entries) != int(41-lo) || entries[len(entries)-1].GetIndex() != 40 {
			t.Errorf("read overlapping packs from %d: got %d entries, %v", lo, len(entries), err)
		}
	}
}

func valueLogFile(t *testing.T, dir string) string {
	t.Helper()
	logs, err := filepath.Glob(filepath.Join(dir, "*.vlog"))
	if err != nil || len(logs) == 0 {
		t.Fatalf("%v, %v", logs, err)
	}
	return logs[0]
}

// TestMissingValueLog deletes the file that contains all but the newest entries.
func TestMissingValueLog(t *testing.T) {
	dir := populatedDir(t)
	s := mustOpen(t, dir) // starts a new value log file
	state, _, err := s.activeRecord(3)
	if err != nil {
		t.Fatal(err)
	}
	for range 5 {
		a := crashAppend(&state.State)
		a.Checkpoint = nil
		if err := s.Write([]storage.Append{a}); err != nil {
			t.Fatal(err)
		}
	}
	mustClose(t, s)
	rotateValueLog(t, dir)
	if err := os.Remove(valueLogFile(t, dir)); err != nil {
		t.Fatal(err)
	}
	s = mustOpen(t, dir)
	defer mustClose(t, s)
	for r := storage.ReplicaID(1); r <= 3; r++ {
		if err := s.SuspectReplicas()[r]; !errors.Is(err, storage.ErrCorrupt) ||
			!strings.Contains(err.Error(), "is missing") {
			t.Errorf("replica %d: %v, want suspect", r, err)
		}
	}
}

// rotateValueLog writes until Badger starts a new value log file.
func rotateValueLog(t *testing.T, dir string) {
	t.Helper()
	for i := uint16(0); files.Newest(dir, "*.vlog") == valueLogFile(t, dir); i++ {
		updateRawDB(t, dir, func(txn *badger.Txn) error {
			return txn.Set([]byte{'P', byte(i >> 8), byte(i)}, make([]byte, 32<<20))
		})
	}
}

// corruptEntries flips one bit in the middle of each entry's value.
func corruptEntries(t *testing.T, file string, entries ...*raftpb.Entry) {
	t.Helper()
	content, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		at := strings.Index(string(content), string(e.Data))
		if at < 0 {
			t.Fatal("entry value not found in file")
		}
		content[at+len(e.Data)/2] ^= 0x10
	}
	if err := os.WriteFile(file, content, 0o600); err != nil {
		t.Fatal(err)
	}
}

// TestFlippedByte corrupts the newest entry of replica 2 and an old entry of replica 1.
func TestFlippedByte(t *testing.T) {
	dir := populatedDir(t)
	rotateValueLog(t, dir)
	corruptEntries(t, valueLogFile(t, dir), crashEntry(2, 50), crashEntry(1, 20))
	s := mustOpen(t, dir)
	defer mustClose(t, s)
	if suspect := s.SuspectReplicas(); len(suspect) != 1 || !errors.Is(suspect[2], storage.ErrCorrupt) {
		t.Fatalf("suspect: %v, want replica 2", suspect)
	}
	if _, err := s.Entries(1, 19, 20, 1); err != nil {
		t.Errorf("read intact entry next to the corrupt entry: %v", err)
	}
	if _, err := s.Entries(1, 19, 22, 1<<62); !errors.Is(err, storage.ErrCorrupt) {
		t.Errorf("read corrupt entry: got %v, want ErrCorrupt", err)
	}
}

func TestFlippedByteInNewestFileAfterCleanClose(t *testing.T) {
	dir := populatedDir(t)
	corruptEntries(t, valueLogFile(t, dir), crashEntry(2, 11))
	for range 2 {
		s := mustOpen(t, dir)
		for r, want := range map[storage.ReplicaID]error{1: nil, 2: storage.ErrCorrupt, 3: nil} {
			if _, err := s.Entries(r, 11, 51, 1<<62); !errors.Is(err, want) {
				t.Errorf("replica %d: got error %v, want %v", r, err, want)
			}
		}
		mustClose(t, s)
	}
}

func TestPointerFields(t *testing.T) {
	dir := populatedDir(t)
	s := mustOpen(t, dir)
	defer mustClose(t, s)
	logs := files.ValueLogs(dir)
	err := s.view(s.version, func(txn *badger.Txn) error {
		small, err := txn.Get(replicaKey('H', 1))
		if err != nil {
			return err
		}
		if p, ok := compat.ValuePointerOf(small); ok {
			t.Errorf("small value has value log pointer %+v, want inline", p)
		}
		large, err := txn.Get(packOf(1, 11, 21).key())
		if err != nil {
			return err
		}
		p, ok := compat.ValuePointerOf(large)
		if !ok || checkPointer(p, logs) != nil || int64(p.Length) != large.EstimatedSize() {
			t.Errorf("%d-byte value has invalid pointer %+v (found: %v); files: %v", large.EstimatedSize(), p, ok, logs)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// TestLostHistory simulates Badger dropping its log tail. All existing replicas must remain
// suspect, even after new replicas are written.
func TestLostHistory(t *testing.T) {
	dir := populatedDir(t)
	older := t.TempDir()
	copyFiles(t, dir, older)
	s := mustOpen(t, dir)
	state, _, err := s.activeRecord(3)
	if err != nil {
		t.Fatal(err)
	}
	a := crashAppend(&state.State)
	a.Checkpoint = nil
	if err := s.Write([]storage.Append{a}); err != nil {
		t.Fatal(err)
	}
	mustClose(t, s)
	copyFile(t, filepath.Join(dir, floorName), filepath.Join(older, floorName))
	for round := range 3 {
		s = mustOpen(t, older)
		if suspect := s.SuspectReplicas(); len(suspect) != 3 || !errors.Is(suspect[1], storage.ErrCorrupt) {
			t.Fatalf("round %d: suspect %v, want all three", round, suspect)
		}
		p := storage.Position{Index: 10, Term: 5}
		fresh := storage.Append{
			State: storage.State{RaftGroup: 8, Replica: 10 + storage.ReplicaID(round), Start: p, Last: p},
		}
		if err := s.Write([]storage.Append{fresh}); err != nil {
			t.Fatal(err)
		}
		if states, _ := s.Replicas(); len(states) != round+1 {
			t.Fatalf("round %d: Replicas = %+v, want only new replicas", round, states)
		}
		mustClose(t, s)
	}
}

// A failed load knows no replicas. If it recorded the loss, the next Open would trust all of them.
func TestFailedLoadRetainsEvidenceOfLostWrites(t *testing.T) {
	dir := populatedDir(t)
	s := mustOpen(t, dir)
	acknowledged := s.version + 1
	if err := s.floor.advance(acknowledged); err != nil {
		t.Fatal(err)
	}
	unreadable := filepath.Join(dir, "999999.vlog")
	if err := os.Symlink(unreadable, unreadable); err != nil {
		t.Fatal(err)
	}
	if err := s.loadAll(floorState{known: true, number: acknowledged}); err == nil {
		t.Fatal("loaded a store with an unreadable value log file")
	}
	if err := os.Remove(unreadable); err != nil {
		t.Fatal(err)
	}
	mustClose(t, s)
	s = mustOpen(t, dir)
	defer mustClose(t, s)
	if suspect := s.SuspectReplicas(); len(suspect) != 3 {
		t.Fatalf("suspect: %v, want all three", suspect)
	}
}

func TestFloorMissing(t *testing.T) {
	dir := populatedDir(t)
	if err := os.Remove(filepath.Join(dir, floorName)); err != nil {
		t.Fatal(err)
	}
	s := mustOpen(t, dir)
	defer mustClose(t, s)
	if suspect := s.SuspectReplicas(); len(suspect) != 3 {
		t.Fatalf("suspect: %v, want all three", suspect)
	}
}

// TestFlippedByteInTree corrupts the memtable log of a killed process. Badger silently drops the
// rest of the log.
func TestFlippedByteInTree(t *testing.T) {
	dir := t.TempDir()
	acked := runAndKillWriter(t, dir, 100*time.Millisecond)
	file := files.Newest(dir, "*.mem")
	content, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	key := string(seekKey(1, span{}, acked-4*crashEntriesPerWrite)) // not in the last group
	at := strings.Index(string(content), key)
	if at < 0 {
		t.Fatal("key not found in memtable log")
	}
	content[at+3] ^= 1
	if err := os.WriteFile(file, content, 0o600); err != nil {
		t.Fatal(err)
	}
	s := mustOpen(t, dir)
	defer mustClose(t, s)
	if suspect := s.SuspectReplicas(); len(suspect) != crashReplicas {
		t.Fatalf("suspect: %v, want all", suspect)
	}
}

func copyFiles(t *testing.T, from, to string) {
	t.Helper()
	all, err := os.ReadDir(from)
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range all {
		copyFile(t, filepath.Join(from, f.Name()), filepath.Join(to, f.Name()))
	}
}

func copyFile(t *testing.T, from, to string) {
	t.Helper()
	content, err := os.ReadFile(from)
	if err == nil {
		err = os.WriteFile(to, content, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

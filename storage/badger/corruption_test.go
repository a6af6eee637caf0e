package badger

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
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
			a.Entries = append(a.Entries, e)
			a.State.Last.Index = i
			if i%10 == 0 {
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
	deleteKey := func(key []byte) func(*badger.Txn) error {
		return func(txn *badger.Txn) error { return txn.Delete(key) }
	}
	setKey := func(key, value []byte) func(*badger.Txn) error {
		return func(txn *badger.Txn) error { return txn.Set(key, value) }
	}
	recordKey := replicaKey('H', 2)
	otherRecord := encodeRecord(replicaRecord{ReplicaStatus: storage.ReplicaStatus{State: storage.State{Replica: 3}}})

	for _, c := range []struct {
		name    string
		corrupt func(*badger.Txn) error
		reason  string
	}{
		{name: "an entry is missing", corrupt: deleteKey(packOf(2, 21, 31).key()), reason: "entry 21 is missing"},
		{
			name:    "the first entry is missing",
			corrupt: deleteKey(packOf(2, 11, 21).key()),
			reason:  "entry 11 is missing",
		},
		{name: "the last entry is missing", corrupt: deleteKey(packOf(2, 41, 51).key()), reason: "entry 41 is missing"},
		{name: "the record is missing", corrupt: deleteKey(recordKey), reason: "replica record is missing"},
		{name: "the record is torn", corrupt: setKey(recordKey, []byte("torn")), reason: "replica record:"},
		{name: "record of another replica", corrupt: setKey(recordKey, otherRecord), reason: "belongs to replica 3"},
		{
			name:    "an older record",
			corrupt: func(txn *badger.Txn) error { return putRawPack(txn, 51, 52) },
			reason:  "newer than the replica record",
		},
		{name: "the checkpoint is missing", corrupt: deleteKey(chunkKey(2, 0)), reason: "checkpoint:"},
		{name: "the checkpoint is torn", corrupt: setKey(chunkKey(2, 0), []byte("torn")), reason: "checkpoint:"},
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
	checkSuspect(t, s, "after the corruption", 2)
	checkCorrupt(t, "suspect replica 2", s.SuspectReplicas()[2], reason)

	var healthy []storage.ReplicaID
	for _, state := range mustReplicas(t, s) {
		healthy = append(healthy, state.Replica)
	}
	if want := []storage.ReplicaID{1, 3}; !slices.Equal(healthy, want) {
		t.Fatalf("Replicas = %v, want %v", healthy, want)
	}
	if _, err := s.Entries(2, 11, 12, 1); !errors.Is(err, storage.ErrCorrupt) {
		t.Fatalf("Entries of a suspect replica: got error %v, want ErrCorrupt", err)
	}

	// The status survives reopening.
	for range 2 {
		mustClose(t, s)
		s = mustOpen(t, dir)
		checkSuspect(t, s, "after reopening", 2)
	}

	// Removing the replica deletes its packs and clears the status.
	mustWrite(t, s, storage.Append{State: storage.State{RaftGroup: 7, Replica: 2}, Remove: true})
	reclaimAll(t, s)
	if n := countPacks(t, s, 2); n != 0 {
		t.Fatalf("removed replica has %d packs, want 0", n)
	}
	mustClose(t, s)
	s = mustOpen(t, dir)
	checkNoSuspect(t, s, "after the removal")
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

	mustWrite(t, s, storage.Append{
		State: state, Checkpoint: &storage.Checkpoint{Position: at, Conf: &raftpb.ConfState{}},
	})
	mustClose(t, s)

	// Write the record last, so that the keys have older versions.
	updateRawDB(t, dir, func(txn *badger.Txn) error {
		return errors.Join(putRawPack(txn, 15, 16), putRawPack(txn, 45, 46), // trimmed and truncated
			putRawPack(txn, 21, 23), putRawPack(txn, 33, 36)) // merged
	})
	updateRawDB(t, dir, func(txn *badger.Txn) error { return txn.Set(replicaKey('H', 2), encodeRecord(s.records[2])) })

	s = mustOpen(t, dir)
	defer mustClose(t, s)
	checkNoSuspect(t, s, "with resurrected keys")

	reclaimAll(t, s)
	if n := countPacks(t, s, 2); n != 4 {
		t.Fatalf("%d packs are left, want the 4 that contain entries 21 to 40", n)
	}

	// The remaining packs overlap, but a read returns each entry once.
	for lo := uint64(21); lo < 41; lo++ {
		entries := mustRead(t, s, 2, lo, 41, 1<<30)
		if want := int(41 - lo); len(entries) != want {
			t.Fatalf("read from %d: got %d entries, want %d", lo, len(entries), want)
		}
		if last := entries[len(entries)-1].GetIndex(); last != 40 {
			t.Errorf("read from %d: the last entry has index %d, want 40", lo, last)
		}
	}
}

func valueLogFile(t *testing.T, dir string) string {
	t.Helper()
	logs, err := filepath.Glob(filepath.Join(dir, "*.vlog"))
	if err != nil {
		t.Fatal(err)
	}
	if len(logs) == 0 {
		t.Fatalf("%s has no value log file", dir)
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
		mustWrite(t, s, a)
	}
	mustClose(t, s)

	rotateValueLog(t, dir)
	if err := os.Remove(valueLogFile(t, dir)); err != nil {
		t.Fatal(err)
	}

	s = mustOpen(t, dir)
	defer mustClose(t, s)
	for r := storage.ReplicaID(1); r <= 3; r++ {
		checkCorrupt(t, fmt.Sprint("suspect replica ", r), s.SuspectReplicas()[r], "is missing")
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

	// Open reads the log tails, so it finds only the corruption of the newest entry.
	checkSuspect(t, s, "after Open", 2)
	checkCorrupt(t, "suspect replica 2", s.SuspectReplicas()[2], "")

	// The corruption of the old entry is found when it is read.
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

// The store reads value pointers from Badger's private fields, which an upgrade could change.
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
		if !ok {
			t.Fatalf("%d-byte value is inline, want a value log pointer", large.EstimatedSize())
		}
		if err := checkPointer(p, logs); err != nil {
			t.Errorf("pointer %+v is invalid for files %v: %v", p, logs, err)
		}
		if got, want := int64(p.Length), large.EstimatedSize(); got != want {
			t.Errorf("pointer has length %d, want %d", got, want)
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

	// Give the older copy the floor of a write that it lacks.
	s := mustOpen(t, dir)
	state, _, err := s.activeRecord(3)
	if err != nil {
		t.Fatal(err)
	}
	a := crashAppend(&state.State)
	a.Checkpoint = nil
	mustWrite(t, s, a)
	mustClose(t, s)
	copyFile(t, filepath.Join(dir, floorName), filepath.Join(older, floorName))

	for round := range 3 {
		s = mustOpen(t, older)
		checkSuspect(t, s, fmt.Sprint("round ", round), 1, 2, 3)
		checkCorrupt(t, "suspect replica 1", s.SuspectReplicas()[1], "")

		p := storage.Position{Index: 10, Term: 5}
		fresh := storage.Append{
			State: storage.State{RaftGroup: 8, Replica: 10 + storage.ReplicaID(round), Start: p, Last: p},
		}
		mustWrite(t, s, fresh)
		if states := mustReplicas(t, s); len(states) != round+1 {
			t.Fatalf("round %d: Replicas = %+v, want only the %d new replicas", round, states, round+1)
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

	// A symlink loop makes the load fail.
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
	checkSuspect(t, s, "after the failed load", 1, 2, 3)
}

func TestFloorMissing(t *testing.T) {
	dir := populatedDir(t)
	if err := os.Remove(filepath.Join(dir, floorName)); err != nil {
		t.Fatal(err)
	}

	s := mustOpen(t, dir)
	defer mustClose(t, s)
	checkSuspect(t, s, "without a floor", 1, 2, 3)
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
		t.Fatalf("got suspect replicas %v, want all %d", suspect, crashReplicas)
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

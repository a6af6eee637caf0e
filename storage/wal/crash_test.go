package wal

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

const replicas = 3

func dirOf(s *Store) string { return filepath.Dir(s.segments.files[0].Name()) }

// newTestStore returns a store with three replicas and an empty WAL.
func newTestStore(t *testing.T) (s *Store, states []storage.State) {
	t.Helper()
	return newTestStoreWith(t, testOptions(t, t.TempDir()))
}

// newTestStoreWith is like newTestStore with the given options.
func newTestStoreWith(t *testing.T, options badger.Options) (s *Store, states []storage.State) {
	t.Helper()
	s, err := Open(options)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})

	s.flushJitter = 0

	if err := s.WriteNode(storage.Node{NodeID: 3, Incarnation: 7}); err != nil {
		t.Fatal(err)
	}

	var all []storage.Append
	for r := range storage.ReplicaID(replicas) {
		at := storage.Position{Index: 10, Term: 5}
		a := storage.Append{State: storage.State{RaftGroup: 9, Replica: r + 1, Term: 5, Start: at, Last: at}}
		a.Checkpoint = &storage.Checkpoint{Position: at, Conf: &raftpb.ConfState{Voters: []uint64{1}}}
		all, states = append(all, a), append(states, a.State)
	}
	if err := s.Write(all); err != nil {
		t.Fatal(err)
	}
	return s, states
}

// disableGrowth makes s flush each buffer as soon as it is due, after the previous flush. The
// writes that start a flush then do not depend on the speed of the disk.
func disableGrowth(s *Store) { s.growthTime = 0 }

// appendToAll appends one entry of size bytes to every replica.
func appendToAll(t *testing.T, s *Store, states []storage.State, size int) {
	t.Helper()
	var all []storage.Append
	for i := range states {
		state := &states[i]
		state.Last.Index++
		all = append(all, storage.Append{State: *state, Entries: []*raftpb.Entry{lastEntry(*state, size)}})
	}
	if err := s.Write(all); err != nil {
		t.Fatal(err)
	}
}

// lastEntry returns the deterministic entry for position s.Last.
func lastEntry(s storage.State, size int) *raftpb.Entry {
	text := fmt.Sprintf("replica %d, entry %d; ", s.Replica, s.Last.Index)
	data := []byte(strings.Repeat(text, size/len(text)+1)[:size])
	return &raftpb.Entry{Index: new(s.Last.Index), Term: new(s.Last.Term), Type: raftpb.EntryNormal.Enum(), Data: data}
}

// crashImage returns a copy of the store directory as a process crash would leave it.
func crashImage(t *testing.T, s *Store) (dir string) {
	t.Helper()
	s.writer.Lock()
	defer s.writer.Unlock()
	if err := s.waitForFlush(); err != nil {
		t.Fatal(err)
	}
	// Compaction and reclamation continue, and a copy that overlaps them is not the state at any
	// one time.
	polltest.Until(t, "no file changes during the copy", func() bool {
		before := fileSizes(t, dirOf(s))
		dir = copyDir(t, dirOf(s))
		return maps.Equal(before, fileSizes(t, dirOf(s)))
	})
	return dir
}

// fileSizes returns the size of each file in dir, by name.
func fileSizes(t *testing.T, dir string) map[string]int64 {
	t.Helper()
	all, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	sizes := make(map[string]int64)
	for _, f := range all {
		if info, err := f.Info(); err == nil {
			sizes[f.Name()] = info.Size()
		}
	}
	return sizes
}

// copyDir returns a sparse copy of a directory. It skips files that are deleted concurrently.
func copyDir(t *testing.T, from string) (dir string) {
	t.Helper()
	dir = t.TempDir()
	all, err := os.ReadDir(from)
	if err != nil {
		t.Fatal(err)
	}

	for _, f := range all {
		if f.IsDir() {
			if err := os.Rename(copyDir(t, filepath.Join(from, f.Name())), filepath.Join(dir, f.Name())); err != nil {
				t.Fatal(err)
			}
			continue
		}

		src, err := os.Open(filepath.Join(from, f.Name()))
		if errors.Is(err, os.ErrNotExist) {
			continue
		}
		if err != nil {
			t.Fatal(err)
		}
		to, err := os.Create(filepath.Join(dir, f.Name()))
		if err == nil {
			err = errors.Join(copySkippingHoles(to, src), to.Close(), src.Close())
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// copySkippingHoles copies a file without reading its holes, which make up most of a small store.
func copySkippingHoles(to, from *os.File) error {
	info, err := from.Stat()
	if err != nil {
		return err
	}

	const chunkBytes = 64 << 10
	chunk, zeros := make([]byte, chunkBytes), make([]byte, chunkBytes)
	for offset := int64(0); ; offset += chunkBytes {
		offset, err = skipHole(from, offset)
		if err != nil {
			return err
		}
		if offset >= info.Size() {
			return to.Truncate(info.Size())
		}

		n, err := from.ReadAt(chunk, offset)
		if err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		if bytes.Equal(chunk[:n], zeros[:n]) {
			continue
		}
		if _, err := to.WriteAt(chunk[:n], offset); err != nil {
			return err
		}
	}
}

// openAndVerify opens dir and reads all logs. It returns their last indexes and the number of
// suspect replicas.
func openAndVerify(t *testing.T, dir string, size int) (lastIndexes []uint64, suspect int) {
	t.Helper()
	s, err := Open(testOptions(t, dir))
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	}()

	states, _ := s.Replicas()
	for _, state := range states {
		lastIndexes = append(lastIndexes, state.Last.Index)
		if state.Last == state.Start {
			continue
		}

		got, err := s.Entries(state.Replica, state.Start.Index+1, state.Last.Index+1, 1<<40)
		if err != nil {
			t.Fatalf("read replica %d: %v", state.Replica, err)
		}
		if want := int(state.Last.Index - state.Start.Index); len(got) != want {
			t.Fatalf("replica %d has %d entries, want %d", state.Replica, len(got), want)
		}
		if want := lastEntry(state, size); !bytes.Equal(got[len(got)-1].Data, want.Data) {
			t.Fatalf("replica %d ends with %.60q, want %.60q", state.Replica, got[len(got)-1].Data, want.Data)
		}
	}
	return lastIndexes, len(s.SuspectReplicas())
}

// expectRecoveredLogs checks that the logs in dir end at the given indexes with entries of size
// bytes, and that no replica is suspect. Failure messages start with scenario.
func expectRecoveredLogs(t *testing.T, scenario, dir string, size int, want []uint64) {
	t.Helper()
	got, suspect := openAndVerify(t, dir, size)
	if !slices.Equal(got, want) {
		t.Errorf("%s: recovered last indexes = %v, want %v", scenario, got, want)
	}
	if suspect != 0 {
		t.Errorf("%s: %d replicas are suspect, want 0", scenario, suspect)
	}
}

// The crash occurs after no writes, a few writes, and more than one buffer of writes.
func TestAcknowledgedWritesSurviveCrash(t *testing.T) {
	for _, writes := range []int{0, 1, 7, 900} {
		s, states := newTestStore(t)
		disableGrowth(s) // the last write must not start a flush
		for range writes {
			appendToAll(t, s, states, 3000)
		}

		flushedIndex := s.base.ReplicaStatus(1).State.Last.Index
		if buffered := 10+uint64(writes) > flushedIndex; buffered != (writes > 0) {
			t.Errorf("%d writes: Badger is at index %d, want the latest small writes to be buffered",
				writes, flushedIndex)
		}

		want := slices.Repeat([]uint64{10 + uint64(writes)}, replicas)
		expectRecoveredLogs(t, fmt.Sprintf("crash after %d writes", writes), crashImage(t, s), 3000, want)
	}
}

// Writes of at least bypassBytes go to the WAL if their entries are small and fit in one record.
// They survive a crash on either path.
func TestRoutingBySize(t *testing.T) {
	longtest.Require(t)
	tests := []struct {
		name          string
		size, entries int
		buffered      bool
	}{
		{name: "dense limit", size: largeEntryBytes - 1, entries: denseWriteBytes / largeEntryBytes, buffered: true},
		{name: "many small entries", size: 1500, entries: 500, buffered: true},
		{name: "above the dense limit", size: largeEntryBytes - 1, entries: denseWriteBytes/largeEntryBytes + 1},
		{name: "large entries", size: largeEntryBytes, entries: bypassBytes / largeEntryBytes},
	}

	for _, c := range tests {
		s, states := newTestStore(t)
		for range 13 { // the last write does not fill a buffer
			var entries []*raftpb.Entry
			for range c.entries {
				states[0].Last.Index++
				entries = append(entries, lastEntry(states[0], c.size))
			}
			if err := s.Write([]storage.Append{{State: states[0], Entries: entries}}); err != nil {
				t.Fatal(err)
			}

			// A buffer grows during a slow flush, which would change the write that fills it.
			if err := s.waitForFlush(); err != nil {
				t.Fatal(err)
			}
		}

		if buffered := !s.active.isEmpty(); buffered != c.buffered {
			t.Errorf("%s: buffered = %t, want %t", c.name, buffered, c.buffered)
		}
		want := []uint64{states[0].Last.Index, 10, 10}
		expectRecoveredLogs(t, c.name, crashImage(t, s), c.size, want)
	}
}

// The crash occurs with one buffer being flushed and the other nearly full. Together they exceed
// the limits of one transaction.
func TestReplayTwoFullSegments(t *testing.T) {
	longtest.Require(t)

	s, _ := newTestStore(t)
	states := make([]storage.State, 4000)
	for i := range states {
		states[i] = storage.State{RaftGroup: 9, Replica: storage.ReplicaID(replicas + 1 + i)}
	}
	for part := range slices.Chunk(states, 1000) { // creation bypasses the WAL
		appendToAll(t, s, part, 3000)
	}
	unflushedDir := crashImage(t, s)

	// Combine the earlier Badger files with a WAL whose two segments are both full.
	for part := range slices.Chunk(states, 1000) {
		appendToAll(t, s, part, 3000)
	}
	if s.lastFlush == nil {
		t.Fatal("test setup: the writes did not start a flush")
	}
	if s.segments.offset <= segmentBytes {
		t.Fatalf("test setup: the second segment has %d bytes, want more than %d", s.segments.offset, segmentBytes)
	}
	copyWAL(t, s, unflushedDir)

	lastIndexes, suspect := openAndVerify(t, unflushedDir, 3000)

	want := slices.Concat([]uint64{10, 10, 10}, slices.Repeat([]uint64{2}, len(states)))
	if !slices.Equal(lastIndexes, want) {
		t.Errorf("got %d logs with last indexes %v, want %d with %v (repetitions omitted)",
			len(lastIndexes), slices.Compact(lastIndexes), len(want), slices.Compact(want))
	}
	if suspect != 0 {
		t.Errorf("%d replicas are suspect, want 0", suspect)
	}
}

// scanRecords returns the valid records of a segment.
func scanRecords(segment []byte, salt uint64) (all []record) {
	_ = readerOf(segment).scan(salt, func(r record, _ []byte) { all = append(all, r) })
	return all
}

// copyWAL copies the WAL segments and the FLOOR file to another directory.
func copyWAL(t *testing.T, s *Store, to string) {
	t.Helper()
	for _, name := range append([]string{"FLOOR"}, segmentNames...) {
		b, err := os.ReadFile(filepath.Join(dirOf(s), name))
		if err == nil {
			err = os.WriteFile(filepath.Join(to, name), b, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// The second append in a record is validated against the result of the first.
func TestReplayTwoAppendsToOneReplica(t *testing.T) {
	s, states := newTestStore(t)
	var both []storage.Append
	for range 2 {
		states[0].Last.Index++
		both = append(both, storage.Append{State: states[0], Entries: []*raftpb.Entry{lastEntry(states[0], 50)}})
	}

	if err := s.Write(both); err != nil {
		t.Fatal(err)
	}

	expectRecoveredLogs(t, "after a crash", crashImage(t, s), 50, []uint64{12, 10, 10})
}

// The test omits each block of an unacknowledged record. The write must be atomic and no replica
// may become suspect.
func TestTornRecordIsAtomic(t *testing.T) {
	const size = 5000
	s, states := newTestStore(t)
	appendToAll(t, s, states, size)

	// Save the files as they are before the write that will be torn.
	segment := segmentNames[s.segments.current]
	before, _ := os.ReadFile(filepath.Join(dirOf(s), segment))
	floor, _ := os.ReadFile(filepath.Join(dirOf(s), "FLOOR"))

	at := s.segments.offset
	appendToAll(t, s, states, size)
	end := s.segments.offset
	if end-at < 3*blockBytes {
		t.Fatalf("the write has %d blocks: it is too small to be torn", (end-at)/blockBytes)
	}

	// The last round omits nothing.
	for block := at; block <= end; block += blockBytes {
		dir := crashImage(t, s)
		after, _ := os.ReadFile(filepath.Join(dir, segment))
		if block < end {
			copy(after[block:block+blockBytes], before[block:])
		}
		if err := errors.Join(os.WriteFile(filepath.Join(dir, segment), after, 0o600),
			os.WriteFile(filepath.Join(dir, "FLOOR"), floor, 0o600)); err != nil {
			t.Fatal(err)
		}

		want := slices.Repeat([]uint64{11}, replicas)
		if block == end {
			want = slices.Repeat([]uint64{12}, replicas)
		}
		expectRecoveredLogs(t, fmt.Sprintf("without the block at %d", block), dir, size, want)
	}
}

// A bit flip in acknowledged WAL data either makes all replicas suspect or loses nothing.
func TestWALBitFlipIsDetectedOrHarmless(t *testing.T) {
	longtest.Require(t)
	s, states := newTestStore(t)
	for range 4 {
		appendToAll(t, s, states, 700)
	}

	name := segmentNames[s.segments.current]
	random := rand.New(rand.NewPCG(1, 2))
	lost, intact := 0, 0
	for round := range 30 {
		dir := crashImage(t, s)
		path := filepath.Join(dir, name)
		b, _ := os.ReadFile(path)
		at := random.IntN(int(s.segments.offset))
		if round < 10 { // target a segment or record header
			at = round%5*blockBytes + random.IntN(recordHeaderBytes)
		}
		b[at] ^= 1 << random.IntN(8)
		if err := os.WriteFile(path, b, 0o600); err != nil {
			t.Fatal(err)
		}

		switch lastIndexes, suspect := openAndVerify(t, dir, 700); {
		case suspect == replicas:
			lost++
		case suspect == 0 && slices.Equal(lastIndexes, []uint64{14, 14, 14}):
			intact++
		default:
			t.Errorf("bit flip at %d: got last indexes %v and %d suspect replicas, want all at 14 or all suspect",
				at, lastIndexes, suspect)
		}
	}

	if lost == 0 || intact == 0 {
		t.Errorf("%d flips lost data and %d were harmless, want both outcomes", lost, intact)
	}
}

// Client data cannot forge a record without the salt.
func TestScanRejectsRecordWithWrongSalt(t *testing.T) {
	s, states := newTestStore(t)
	forged := make([]byte, recordHeaderBytes)
	binary.LittleEndian.PutUint64(forged, s.segments.salt+1)
	binary.LittleEndian.PutUint64(forged[8:], s.DurableVersion()+2)
	binary.LittleEndian.PutUint32(forged[20:], recordChecksum(forged))

	if all := scanRecords(append(make([]byte, blockBytes), forged...), s.segments.salt); len(all) != 0 {
		t.Errorf("got %d records with another salt, want 0", len(all))
	}
	if all := scanRecords(append(make([]byte, blockBytes), forged...), s.segments.salt+1); len(all) != 1 {
		t.Errorf("got %d records with the matching salt, want 1", len(all))
	}
	appendToAll(t, s, states, 10)
}

// If the segments cannot be created, all writes go directly to Badger.
func TestStoreWorksWithoutWAL(t *testing.T) {
	s, states := newTestStore(t)
	appendToAll(t, s, states, 100)
	dir := crashImage(t, s)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}

	// In a second store, dangling links prevent the creation of the segments.
	closed := t.TempDir()
	base, err := badger.Open(testOptions(t, closed))
	if err != nil {
		t.Fatal(err)
	}
	if err := base.Close(); err != nil {
		t.Fatal(err)
	}
	for _, name := range segmentNames {
		if err := os.Symlink("/nowhere/at/all", filepath.Join(closed, name)); err != nil {
			t.Fatal(err)
		}
	}

	without, err := Open(testOptions(t, closed))
	if err != nil {
		t.Fatal(err)
	}
	if without.segments != nil {
		t.Fatal("test setup: WAL is enabled")
	}

	if err := without.WriteNode(storage.Node{NodeID: 3}); err != nil {
		t.Error(err)
	}
	node, err := without.base.Node()
	if err != nil {
		t.Errorf("read the node record from Badger: %v", err)
	} else if node.NodeID != 3 {
		t.Errorf("node ID in Badger = %d, want 3", node.NodeID)
	}
	if err := without.Close(); err != nil {
		t.Error(err)
	}

	want := []uint64{11, 11, 11}
	if got, _ := openAndVerify(t, dir, 100); !slices.Equal(got, want) {
		t.Errorf("last indexes of the store with a WAL = %v, want %v", got, want)
	}
}

// A buffered trim must reach Badger without further writes, so that its space is freed.
func TestReclaimFlushesBufferedTrim(t *testing.T) {
	s, states := newTestStore(t)
	for range 5 {
		appendToAll(t, s, states, 2000)
	}

	states[0].Start = storage.Position{Index: 13, Term: 5}
	a := storage.Append{
		State:      states[0],
		Checkpoint: &storage.Checkpoint{Position: states[0].Start, Conf: &raftpb.ConfState{Voters: []uint64{1}}},
	}
	if err := s.Write([]storage.Append{a}); err != nil {
		t.Fatal(err)
	}

	for more := true; more; {
		var err error
		if more, err = s.Reclaim(); err != nil {
			t.Fatal(err)
		}
	}

	if got := s.base.ReplicaStatus(1).State.Start.Index; got != 13 {
		t.Errorf("log start in Badger = %d, want 13", got)
	}
}

package wal

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/files"
)

const replicas = 3

func dirOf(s *Store) string { return filepath.Dir(s.segments.files[0].Name()) }

// begun returns a store with a few replicas, and a directory to which nothing small was written.
func begun(t *testing.T) (s *Store, states []storage.State) {
	t.Helper()
	s, err := Open(options(t, t.TempDir()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	if err := s.WriteNode(storage.Node{NodeID: 3, Incarnation: 7}); err != nil {
		t.Fatal(err)
	}
	var all []storage.Append
	for r := range storage.ReplicaID(replicas) {
		at := storage.Position{Index: 10, Term: 5}
		a := storage.Append{State: storage.State{Shard: 9, Replica: r + 1, Term: 5, Start: at, Last: at}}
		a.Checkpoint = &storage.Checkpoint{Position: at, Conf: &raftpb.ConfState{Voters: []uint64{1}}}
		all, states = append(all, a), append(states, a.State)
	}
	if err := s.Write(all); err != nil {
		t.Fatal(err)
	}
	return s, states
}

// grow appends an entry of a size to every replica.
func grow(t *testing.T, s *Store, states []storage.State, size int) {
	t.Helper()
	var all []storage.Append
	for i := range states {
		state := &states[i]
		state.Last.Index++
		all = append(all, storage.Append{State: *state, Entries: []*raftpb.Entry{entry(*state, size)}})
	}
	if err := s.Write(all); err != nil {
		t.Fatal(err)
	}
}

// entry is what a replica's log holds at its end.
func entry(s storage.State, size int) *raftpb.Entry {
	text := fmt.Sprintf("replica %d, entry %d; ", s.Replica, s.Last.Index)
	data := []byte(strings.Repeat(text, size/len(text)+1)[:size])
	return &raftpb.Entry{Index: new(s.Last.Index), Term: new(s.Last.Term), Type: raftpb.EntryNormal.Enum(), Data: data}
}

// killed returns a copy of a store's directory as a killed process would leave it at this moment.
func killed(t *testing.T, s *Store) (dir string) {
	t.Helper()
	s.writer.Lock()
	defer s.writer.Unlock()
	if err := s.settled(); err != nil {
		t.Fatal(err)
	}
	return copied(t, dirOf(s))
}

// copied returns a copy of a directory, with holes where that has some.
func copied(t *testing.T, from string) (dir string) {
	t.Helper()
	dir = t.TempDir()
	all, err := os.ReadDir(from)
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range all {
		is, err := os.Open(filepath.Join(from, f.Name()))
		if err != nil {
			t.Fatal(err)
		}
		to, err := os.Create(filepath.Join(dir, f.Name()))
		if err == nil {
			err = errors.Join(files.CopySparse(to, is), to.Close(), is.Close())
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// holds opens a copy and returns where the logs end, or how it is found to be damaged.
func holds(t *testing.T, dir string, size int) (ends []uint64, doubted int) {
	t.Helper()
	s, err := Open(options(t, dir))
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
		ends = append(ends, state.Last.Index)
		if state.Last == state.Start {
			continue
		}
		got, err := s.Entries(state.Replica, state.Start.Index+1, state.Last.Index+1, 1<<40)
		if err != nil || len(got) != int(state.Last.Index-state.Start.Index) {
			t.Fatalf("replica %d: %d entries, %v", state.Replica, len(got), err)
		}
		if want := entry(state, size); !bytes.Equal(got[len(got)-1].Data, want.Data) {
			t.Fatalf("replica %d ends with %.60q, want %.60q", state.Replica, got[len(got)-1].Data, want.Data)
		}
	}
	return ends, len(s.Suspect())
}

// TestWhatIsAcknowledgedOutlivesItsProcess kills a store that holds nothing ahead of Badger, a
// little, and more than a layer.
func TestWhatIsAcknowledgedOutlivesItsProcess(t *testing.T) {
	for _, writes := range []int{0, 1, 7, 900} {
		s, states := begun(t)
		for range writes {
			grow(t, s, states, 3000)
		}
		below := s.below.Held(1).State.Last.Index
		if ahead := 10+uint64(writes) > below; ahead != (writes > 0) {
			t.Errorf("%d writes: Badger's store reaches %d: what is small is to lie ahead of it", writes, below)
		}
		want := slices.Repeat([]uint64{10 + uint64(writes)}, replicas)
		if ends, doubted := holds(t, killed(t, s), 3000); !slices.Equal(ends, want) || doubted > 0 {
			t.Errorf("%d writes: the logs end at %v, want %v; %d are suspect", writes, ends, want, doubted)
		}
	}
}

// TestManySmallEntriesGoToTheLog writes more than bypassBytes at a time, through several layers. It
// lies ahead of Badger if the entries are small and not too many, and outlives its process wherever
// it lies.
func TestManySmallEntriesGoToTheLog(t *testing.T) {
	for _, c := range []struct {
		size, entries int
		ahead         bool
	}{
		{largeEntryBytes - 1, maxRecordBytes / largeEntryBytes, true}, {1500, 500, true},
		{largeEntryBytes - 1, maxRecordBytes/largeEntryBytes + 1, false},
		{largeEntryBytes, bypassBytes / largeEntryBytes, false},
	} {
		s, states := begun(t)
		for range 13 { // the last one fills no layer
			var entries []*raftpb.Entry
			for range c.entries {
				states[0].Last.Index++
				entries = append(entries, entry(states[0], c.size))
			}
			if err := s.Write([]storage.Append{{State: states[0], Entries: entries}}); err != nil {
				t.Fatal(err)
			}
		}
		if ahead := !s.fresh.empty(); ahead != c.ahead {
			t.Errorf("%+v: it lies ahead: %v", c, ahead)
		}
		want := []uint64{states[0].Last.Index, 10, 10}
		if ends, doubted := holds(t, killed(t, s), c.size); !slices.Equal(ends, want) || doubted > 0 {
			t.Errorf("%+v: the logs end at %v, want %v; %d are suspect", c, ends, want, doubted)
		}
	}
}

// TestAFullLogIsTakenUp kills a store while the older layer is still on its way to Badger and the
// fresh one is full: together they are more than one write may hold.
func TestAFullLogIsTakenUp(t *testing.T) {
	s, states := begun(t)
	slow := killed(t, s) // Badger as it is now
	var cost storage.Cost
	for range 8 { // four to a layer
		state := &states[0]
		a := storage.Append{}
		for range 1000 {
			state.Last.Index++
			a.Entries = append(a.Entries, entry(*state, 20))
		}
		a.State = *state
		if cost = cost.Plus(a.Cost()); s.Write([]storage.Append{a}) != nil {
			t.Fatal("not written")
		}
	}
	if cost.Fits() {
		t.Fatalf("%+v is a write: the test shows nothing", cost)
	}
	copyLog(t, s, slow)
	want := []uint64{states[0].Last.Index, 10, 10}
	if ends, doubted := holds(t, slow, 20); !slices.Equal(ends, want) || doubted > 0 {
		t.Errorf("the logs end at %v, want %v; %d are suspect", ends, want, doubted)
	}
}

// copyLog puts the log and the floor of a store into another directory.
func copyLog(t *testing.T, s *Store, to string) {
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

// TestTwoAppendsOfOneReplicaAreTakenUp has the second of a write follow the first.
func TestTwoAppendsOfOneReplicaAreTakenUp(t *testing.T) {
	s, states := begun(t)
	var both []storage.Append
	for range 2 {
		states[0].Last.Index++
		both = append(both, storage.Append{State: states[0], Entries: []*raftpb.Entry{entry(states[0], 50)}})
	}
	if err := s.Write(both); err != nil {
		t.Fatal(err)
	}
	if ends, doubted := holds(t, killed(t, s), 50); !slices.Equal(ends, []uint64{12, 10, 10}) || doubted > 0 {
		t.Errorf("the logs end at %v; %d are suspect", ends, doubted)
	}
}

// TestATornRecordIsAllOrNothing leaves out each block of the last write, which nobody was told of:
// the whole write is there, or nothing of it, and nobody is doubted.
func TestATornRecordIsAllOrNothing(t *testing.T) {
	const size = 5000
	s, states := begun(t)
	grow(t, s, states, size)
	file, floor := filepath.Join(dirOf(s), segmentNames[s.segments.current]), filepath.Join(dirOf(s), "FLOOR")
	before, _ := os.ReadFile(file)
	low, _ := os.ReadFile(floor)
	at := s.segments.at
	grow(t, s, states, size)
	end := s.segments.at
	if end-at < 3*blockBytes {
		t.Fatalf("the write has %d blocks: it is too small to be torn", (end-at)/blockBytes)
	}
	for block := at; block <= end; block += blockBytes {
		dir := killed(t, s)
		after, _ := os.ReadFile(filepath.Join(dir, filepath.Base(file)))
		if block < end {
			copy(after[block:block+blockBytes], before[block:])
		}
		if err := errors.Join(os.WriteFile(filepath.Join(dir, filepath.Base(file)), after, 0o600), os.WriteFile(filepath.Join(dir, "FLOOR"), low, 0o600)); err != nil {
			t.Fatal(err)
		}
		want := slices.Repeat([]uint64{11}, replicas)
		if block == end {
			want = slices.Repeat([]uint64{12}, replicas)
		}
		if ends, doubted := holds(t, dir, size); !slices.Equal(ends, want) || doubted > 0 {
			t.Errorf("block at %d: the logs end at %v, want %v; %d are suspect", block, ends, want, doubted)
		}
	}
}

// TestAnyFlippedBitOfTheLogIsFound flips bits in what was acknowledged: what is lost by it is never
// passed over, and where nothing is stored nothing is lost.
func TestAnyFlippedBitOfTheLogIsFound(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: reopens the store for each flipped bit")
	}
	s, states := begun(t)
	for range 4 {
		grow(t, s, states, 700)
	}
	name := segmentNames[s.segments.current]
	random := rand.New(rand.NewPCG(1, 2))
	lost, whole := 0, 0
	for round := range 30 {
		dir := killed(t, s)
		path := filepath.Join(dir, name)
		b, _ := os.ReadFile(path)
		at := random.IntN(int(s.segments.at))
		if round < 10 { // in the head of the file, or of a record
			at = round%5*blockBytes + random.IntN(headBytes)
		}
		b[at] ^= 1 << random.IntN(8)
		if err := os.WriteFile(path, b, 0o600); err != nil {
			t.Fatal(err)
		}
		switch ends, doubted := holds(t, dir, 700); {
		case doubted == replicas:
			lost++
		case doubted == 0 && slices.Equal(ends, []uint64{14, 14, 14}):
			whole++
		default:
			t.Errorf("bit at %d: the logs end at %v, %d are suspect", at, ends, doubted)
		}
	}
	if lost == 0 || whole == 0 {
		t.Errorf("%d times something was lost and %d times not: the test shows nothing", lost, whole)
	}
}

// TestARecordBelongsToItsLog stores what looks like a record where a record may begin: nobody who
// does not know the salt can have it taken for one.
func TestARecordBelongsToItsLog(t *testing.T) {
	s, states := begun(t)
	forged := make([]byte, headBytes)
	binary.LittleEndian.PutUint64(forged, s.segments.salt+1)
	binary.LittleEndian.PutUint64(forged[8:], s.Reached()+2)
	binary.LittleEndian.PutUint32(forged[20:], checksum(forged))
	if all := scan(append(make([]byte, blockBytes), forged...), s.segments.salt); len(all) != 0 {
		t.Errorf("%d records with another salt were read", len(all))
	}
	if all := scan(append(make([]byte, blockBytes), forged...), s.segments.salt+1); len(all) != 1 {
		t.Errorf("%d records were read: the test shows nothing", len(all))
	}
	grow(t, s, states, 10)
}

// TestWithoutALog writes to Badger alone where the log's files cannot be made.
func TestWithoutALog(t *testing.T) {
	s, states := begun(t)
	grow(t, s, states, 100)
	dir := killed(t, s)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	closed := t.TempDir()
	for _, name := range segmentNames {
		if err := os.Symlink("/nowhere/at/all", filepath.Join(closed, name)); err != nil {
			t.Fatal(err)
		}
	}
	without, err := Open(options(t, closed))
	if err != nil {
		t.Fatal(err)
	}
	if without.segments != nil {
		t.Fatal("there is a log: the test shows nothing")
	}
	if err := without.WriteNode(storage.Node{NodeID: 3}); err != nil {
		t.Error(err)
	}
	if n, err := without.below.Node(); err != nil || n.NodeID != 3 {
		t.Errorf("Badger holds %+v, %v", n, err)
	}
	if err := without.Close(); err != nil {
		t.Error(err)
	}
	if ends, _ := holds(t, dir, 100); !slices.Equal(ends, []uint64{11, 11, 11}) {
		t.Errorf("the logs end at %v", ends)
	}
}

// TestAnIdleStoreHearsOfWhatWasTrimmed trims a log by a small write: the space that it gives back
// is Badger's, which must hear of it though nothing else is written.
func TestAnIdleStoreHearsOfWhatWasTrimmed(t *testing.T) {
	s, states := begun(t)
	for range 5 {
		grow(t, s, states, 2000)
	}
	states[0].Start = storage.Position{Index: 13, Term: 5}
	a := storage.Append{State: states[0], Checkpoint: &storage.Checkpoint{Position: states[0].Start, Conf: &raftpb.ConfState{Voters: []uint64{1}}}}
	if err := s.Write([]storage.Append{a}); err != nil {
		t.Fatal(err)
	}
	for more := true; more; {
		var err error
		if more, err = s.Tidy(); err != nil {
			t.Fatal(err)
		}
	}
	if got := s.below.Held(1).State.Start.Index; got != 13 {
		t.Errorf("in Badger's store the log begins behind %d, want 13", got)
	}
}

package badger

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
)

// retainAll is a retention that no test reaches, so the generated log is never trimmed.
const retainAll = 1 << 40

// logGenerator generates appends for a log that retains only its newest entries. Appends for even
// replica IDs are cold, like a follower's.
type logGenerator struct {
	state         storage.State
	retainEntries uint64
	data          []byte
}

// newLogGenerator returns a generator of entries of size bytes. The first entry has index 11.
func newLogGenerator(r storage.ReplicaID, retainEntries uint64, size int) *logGenerator {
	p := storage.Position{Index: 10, Term: 5}
	return &logGenerator{
		state:         storage.State{RaftGroup: 1, Replica: r, Start: p, Last: p},
		retainEntries: retainEntries,
		data:          make([]byte, size),
	}
}

func (l *logGenerator) nextAppend(n int) storage.Append {
	a := storage.Append{Cold: l.state.Replica%2 == 0}
	for range n {
		l.state.Last.Index++
		a.Entries = append(a.Entries, &raftpb.Entry{Index: new(l.state.Last.Index), Term: new(uint64(5)), Data: l.data})
	}

	if l.state.Last.Index > 10+l.retainEntries {
		l.state.Start = storage.Position{Index: l.state.Last.Index - l.retainEntries, Term: 5}
	}

	a.State = l.state
	a.Checkpoint = &storage.Checkpoint{Position: l.state.Start, Conf: &raftpb.ConfState{}}
	if l.state.Start.Index == 10 {
		a.Checkpoint = nil
	}
	return a
}

func mustWrite(t testing.TB, s *Store, a ...storage.Append) {
	t.Helper()
	if err := s.Write(a); err != nil {
		t.Fatal(err)
	}
}

func mustRead(t *testing.T, s *Store, r storage.ReplicaID, lo, hi, maxBytes uint64) []*raftpb.Entry {
	t.Helper()
	entries, err := s.Entries(r, lo, hi, maxBytes)
	if err != nil {
		t.Fatalf("read entries [%d, %d) of replica %d: %v", lo, hi, r, err)
	}
	return entries
}

func mustReplicas(t *testing.T, s *Store) []storage.State {
	t.Helper()
	states, err := s.Replicas()
	if err != nil {
		t.Fatalf("list replicas: %v", err)
	}
	return states
}

// checkSuspect checks that exactly the given replicas, in ascending order, are suspect.
func checkSuspect(t *testing.T, s *Store, when string, want ...storage.ReplicaID) {
	t.Helper()
	causes := s.SuspectReplicas()
	if got := slices.Sorted(maps.Keys(causes)); !slices.Equal(got, want) {
		t.Fatalf("%s: suspect replicas = %v, want %v (causes: %v)", when, got, want, causes)
	}
}

func checkNoSuspect(t *testing.T, s *Store, when string) {
	t.Helper()
	checkSuspect(t, s, when)
}

// checkCorrupt checks that err reports corruption, and that its message contains reason.
func checkCorrupt(t *testing.T, subject string, err error, reason string) {
	t.Helper()
	if !errors.Is(err, storage.ErrCorrupt) {
		t.Fatalf("%s: got error %v, want ErrCorrupt", subject, err)
	}
	if !strings.Contains(err.Error(), reason) {
		t.Fatalf("%s: got error %q, want it to contain %q", subject, err, reason)
	}
}

// checkEntries checks that there are count entries, each of which contains data.
func checkEntries(t *testing.T, subject string, entries []*raftpb.Entry, count int, data []byte) {
	t.Helper()
	if len(entries) != count {
		t.Errorf("%s: got %d entries, want %d", subject, len(entries), count)
	}
	for _, e := range entries {
		if !bytes.Equal(e.Data, data) {
			t.Errorf("%s: entry %d %s", subject, e.GetIndex(), describeDifference(e.Data, data))
			return
		}
	}
}

// describeDifference summarizes how two unequal values differ, because they are too large to print.
func describeDifference(got, want []byte) string {
	at := 0
	for at < min(len(got), len(want)) && got[at] == want[at] {
		at++
	}
	return fmt.Sprintf("differs at byte %d: got %.8x (%d bytes in total), want %.8x (%d bytes in total)",
		at, got[at:], len(got), want[at:], len(want))
}

package badger

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
)

// logGenerator generates appends for a log that retains only its newest entries. Appends for even
// replica IDs are cold, like a follower's.
type logGenerator struct {
	state         storage.State
	retainEntries uint64
	data          []byte
}

func newLogGenerator(r storage.ReplicaID, keep uint64, size int) *logGenerator {
	p := storage.Position{Index: 10, Term: 5}
	return &logGenerator{
		state:         storage.State{RaftGroup: 1, Replica: r, Start: p, Last: p},
		retainEntries: keep,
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

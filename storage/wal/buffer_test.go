package wal

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
)

// Append.Cold is not stored in the WAL, but the flush uses the value from the replica's last
// append.
func TestBufferPreservesColdHint(t *testing.T) {
	s, states := newTestStore(t)
	state := states[0]

	for _, cold := range []bool{true, false, true} {
		state.Last.Index++
		e := &raftpb.Entry{Index: new(state.Last.Index), Term: new(state.Last.Term), Data: []byte("a")}
		if err := s.Write([]storage.Append{{State: state, Entries: []*raftpb.Entry{e}, Cold: cold}}); err != nil {
			t.Fatal(err)
		}

		appends := s.active.transaction().Appends
		if len(appends) != 1 {
			t.Fatalf("the buffer has %d appends, want 1", len(appends))
		}
		if got := appends[0].Cold; got != cold {
			t.Fatalf("buffered Cold = %t, want %t as in the last append", got, cold)
		}
	}
}

package wal

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
)

// That entries are cold is not stored in the log, and comes to Badger all the same: as the newest
// append of their replica says it.
func TestALayerKnowsWhatIsCold(t *testing.T) {
	s, states := begun(t)
	state := states[0]
	for _, cold := range []bool{true, false, true} {
		state.Last.Index++
		e := &raftpb.Entry{Index: new(state.Last.Index), Term: new(state.Last.Term), Data: []byte("a")}
		if err := s.Write([]storage.Append{{State: state, Entries: []*raftpb.Entry{e}, Cold: cold}}); err != nil {
			t.Fatal(err)
		}
		if all := s.active.appends(); len(all) != 1 || all[0].Cold != cold {
			t.Fatalf("after an append that is cold: %v, Badger would be given %+v", cold, all)
		}
	}
}

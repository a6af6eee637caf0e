package leadership

import (
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// leaderView returns the view of a leader replica.
func leaderView(s storage.RaftGroupID, epoch int32) *replica.View {
	return &replica.View{RaftGroup: s, Role: replica.Leader, Epoch: epoch}
}

// Clients still request a partition's leader from a node that no longer hosts it.
func TestLeaderCacheRetainsRemoteLeaderAfterMove(t *testing.T) {
	l := newLeaderCache(1, &nodectx.Signal{})
	l.updateLocal(leaderView(256, 6))
	l.updateLocal(leaderView(257, 6))
	l.updateRemote(2, []announcement{{raftGroup: 256, epoch: 7, seq: 1}})
	l.updateLocal(leaderView(256, 6)) // stale update
	l.removeLocal(256)
	l.removeLocal(257)
	if w, ok := l.get(256); !ok || w.node != 2 {
		t.Errorf("got announcement %+v, want leader 2", w)
	}
	if w, ok := l.get(257); ok {
		t.Errorf("announcement of a removed local replica was retained: %+v", w)
	}
}

// Announcements for deleted Raft groups are pruned. Announcements for groups newer than the image
// are retained.
func TestLeaderCachePrunesDeletedGroups(t *testing.T) {
	l := newLeaderCache(1, &nodectx.Signal{})
	image := &metadata.Image{NextRaftGroup: 300}
	l.updateLocal(leaderView(257, 6))
	l.updateRemote(2, []announcement{
		{raftGroup: metadata.MetaRaftGroup, epoch: 6}, {raftGroup: 256, epoch: 6}, {raftGroup: 300, epoch: 6},
	})
	l.pruneDeleted(image)
	for s, kept := range map[storage.RaftGroupID]bool{metadata.MetaRaftGroup: true, 256: false, 257: false, 300: true} {
		if _, ok := l.get(s); ok != kept {
			t.Errorf("Raft group %d: unexpected cached = %v", s, ok)
		}
	}
}

func TestRepeatedAnnouncementFiresNoSignal(t *testing.T) {
	cache := newLeaderCache(1, &nodectx.Signal{})
	for i, want := range []bool{true, false} {
		changed, fired := cache.updated.Changed(), false
		cache.updateRemote(2, []announcement{{raftGroup: 256, epoch: 1, seq: 1}})
		select {
		case <-changed:
			fired = true
		default:
		}
		if fired != want {
			t.Errorf("announcement %d: fired = %t, want %t", i, fired, want)
		}
	}
}

// Peers need the caught-up voters for can-restart, even if the ISR has not changed.
func TestCaughtUpVotersAreAnnounced(t *testing.T) {
	cache := newLeaderCache(1, new(nodectx.Signal))
	isr := []storage.ReplicaID{7, 8, 9}

	for _, caughtUp := range [][]storage.ReplicaID{isr, isr[:2]} {
		cache.updateLocal(&replica.View{RaftGroup: 256, Role: replica.Leader, InSync: isr, CaughtUp: caughtUp})

		encoded, _ := encodeAnnouncements(cache.announcementsToSend(false))
		got, err := decodeAnnouncements(encoded)
		if err != nil || len(got) != 1 {
			t.Fatalf("got announcements %+v and error %v, want one announcement", got, err)
		}
		if !slices.Equal(got[0].inSync, isr) || !slices.Equal(got[0].caughtUp, caughtUp) {
			t.Errorf("got %+v, want ISR %v and caught-up voters %v", got[0], isr, caughtUp)
		}
	}
}

func TestFollowerLearnsThatItLags(t *testing.T) {
	const voter, laggingVoter, reader, laggingReader = 7, 8, 9, 10
	leader := newLeaderCache(1, new(nodectx.Signal))
	follower := &Manager{cache: newLeaderCache(2, new(nodectx.Signal))}

	// The second view differs only in its readers.
	for _, readers := range [][]storage.ReplicaID{{voter, reader, laggingReader}, {voter, reader}} {
		view := leaderView(256, 6)
		view.InSync = []storage.ReplicaID{voter}
		view.Readers = readers
		leader.updateLocal(view)

		encoded, _ := encodeAnnouncements(leader.announcementsToSend(false))
		announcements, err := decodeAnnouncements(encoded)
		if err != nil {
			t.Fatal(err)
		}
		follower.cache.updateRemote(1, announcements)
	}

	for name, test := range map[string]struct {
		replica storage.ReplicaID
		epoch   int32
		want    bool
	}{
		"voter":                 {replica: voter, epoch: 6, want: false},
		"lagging voter":         {replica: laggingVoter, epoch: 6, want: true},
		"read replica":          {replica: reader, epoch: 6, want: false},
		"lagging read replica":  {replica: laggingReader, epoch: 6, want: true},
		"outdated announcement": {replica: laggingVoter, epoch: 7, want: false},
	} {
		view := &replica.View{RaftGroup: 256, Replica: test.replica, Epoch: test.epoch}
		if got := follower.IsLagging(view); got != test.want {
			t.Errorf("%s: IsLagging = %t, want %t", name, got, test.want)
		}
	}
}

func TestAnnouncementsIgnoreAppendedFields(t *testing.T) {
	encoded, _ := encodeAnnouncements([]announcement{{raftGroup: 256, epoch: 6}})
	got, err := decodeAnnouncements(append(encoded, 0, 1, 2))
	if err != nil || len(got) != 1 || got[0].epoch != 6 {
		t.Errorf("got announcements %+v and error %v, want one announcement of epoch 6", got, err)
	}
}

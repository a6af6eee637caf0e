package replica

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
)

// exhaustedThrottle admits nothing.
type exhaustedThrottle struct{ charged int }

func (*exhaustedThrottle) Applies(storage.ReplicaID) bool          { return true }
func (*exhaustedThrottle) Admits(storage.ReplicaID) bool           { return false }
func (e *exhaustedThrottle) Charge(_ storage.ReplicaID, bytes int) { e.charged += bytes }

func TestThrottleDelaysOnlyLaggingLearners(t *testing.T) {
	voter, learner, commit := uint64(2), uint64(3), uint64(50)
	members := &raftpb.ConfState{Voters: []uint64{1, voter}, Learners: []uint64{learner}}
	data := []byte("data")
	appendAt := func(to, index uint64) *raftpb.Message {
		return &raftpb.Message{
			Type: raftpb.MsgApp.Enum(), To: &to, Index: &index, Commit: &commit, Entries: []*raftpb.Entry{{Data: data}},
		}
	}
	snapshot := &raftpb.Message{Type: raftpb.MsgSnap.Enum(), To: &learner, Snapshot: &raftpb.Snapshot{Data: data}}
	for name, test := range map[string]struct {
		m       *raftpb.Message
		passes  bool
		charged int
	}{
		"lagging voter":     {appendAt(voter, 20), true, 0},
		"lagging learner":   {appendAt(learner, 20), false, 0},
		"caught-up learner": {appendAt(learner, commit), true, len(data)},
		"snapshot":          {snapshot, false, 0},
		"heartbeat":         {&raftpb.Message{Type: raftpb.MsgHeartbeat.Enum(), To: &learner}, true, 0},
	} {
		var throttle exhaustedThrottle
		if got := passThrottle(&throttle, members, test.m); got != test.passes || throttle.charged != test.charged {
			t.Errorf("%s: passed %t and charged %d, want %t and %d", name, got, throttle.charged, test.passes, test.charged)
		}
	}
}

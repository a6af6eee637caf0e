package leadership

import (
	"testing"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// leading is the view of a replica that leads a shard.
func leading(s storage.RaftGroupID, epoch int32) *replica.View {
	return &replica.View{RaftGroup: s, Role: replica.Leader, Epoch: epoch}
}

// A node that gave a partition away is asked who leads it, like any other.
func TestWhoLeadsWhatWasGivenAwayStaysKnown(t *testing.T) {
	l := newKnown(1)
	l.own(leading(256, 6))
	l.own(leading(257, 6))
	l.told(2, []lead{{raftGroup: 256, epoch: 7, order: 1}})
	l.own(leading(256, 6)) // late
	l.forget(256)
	l.forget(257)
	if w, ok := l.get(256); !ok || w.node != 2 {
		t.Errorf("the word of the next leader is forgotten: %+v", w)
	}
	if w, ok := l.get(257); ok {
		t.Errorf("the own word about a replica that is no more is kept: %+v", w)
	}
}

// What was told of shards that are deleted does not gather; what is told of one that this node has
// not heard of yet is kept.
func TestWordsOfDeletedShardsAreSwept(t *testing.T) {
	l := newKnown(1)
	image := &metadata.Image{NextRaftGroup: 300}
	l.own(leading(257, 6))
	l.told(2, []lead{{raftGroup: metadata.MetaRaftGroup, epoch: 6}, {raftGroup: 256, epoch: 6}, {raftGroup: 300, epoch: 6}})
	l.sweep(image)
	for s, kept := range map[storage.RaftGroupID]bool{metadata.MetaRaftGroup: true, 256: false, 257: false, 300: true} {
		if _, ok := l.get(s); ok != kept {
			t.Errorf("shard %d is known: %v", s, ok)
		}
	}
}

package tiering

import (
	"strconv"
	"testing"

	"github.com/troupe-mq/troupe/protocol/remotelog"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/objstore"
)

func (n *fakeNode) objects() testBucket { return testBucket{n.Bucket.(*objstore.Memory), n.t} }

func (n *fakeNode) createTopic(id byte) {
	n.must(n.Commit(n.t.Context(), metadata.Command{CreateTopic: &metadata.CreateTopic{
		Name: strconv.Itoa(int(id)), ID: metadata.TopicID{id}, Placement: [][]metadata.NodeID{{1}},
	}}))
}

// upload stores a segment with the offsets [start, start+5) for the cluster's topic.
func (n *fakeNode) upload(topic byte, start int64) remotelog.Ref {
	dir := remotelog.PartitionDir(n.Image().BucketOwnerID(), [16]byte{topic}, 0)
	return n.objects().segment(dir, start, start+5, 1, 1)
}

func (n *fakeNode) sweep(topics ...metadata.TopicID) {
	n.t.Helper()
	_, _, err := SweepDeletedTopics(n.t.Context(), n.Owner, n.Image().BucketOwnerID(), topics)
	n.must(err)
}

// startMarkedCopy returns a copy that has taken a new owner ID.
func (n *fakeNode) startMarkedCopy() *fakeNode {
	c := n.startFromDisks(storage.RecoveryTermGap)
	c.renew(1)
	return c
}

func TestOriginalCannotDeleteInheritedObjects(t *testing.T) {
	original := newOriginal(t)
	original.createTopic(1)
	b, adopted := original.objects(), Hold{"source/", 0, 9}
	original.must(PutHold(t.Context(), b, clusterID, TopicHoldName([16]byte{1}), Holds{adopted}))
	shared := []remotelog.Ref{original.upload(1, 0), original.upload(1, 5)}
	c := original.startMarkedCopy()
	otherTopic := original.upload(2, 0)
	if !c.Image().Bucket.Inheriting {
		t.Fatal("the new owner ID does not request holds")
	}
	if c.must(c.HoldInherited(t.Context())); c.Image().Bucket.Inheriting {
		t.Error("the holds are still requested")
	}
	later := original.upload(1, 10)

	original.sweep(metadata.TopicID{1}, metadata.TopicID{2})
	b.wantExist(true, shared...)
	b.wantExist(false, later, otherTopic)
	if holds, err := LoadHolds(t.Context(), b); !holds.Protect("source/k", 0, 1) {
		t.Errorf("the copy lacks the restored topic's hold: %v, %v", holds, err)
	}
	c.sweep(metadata.TopicID{1})
	original.sweep(metadata.TopicID{1})
	b.wantExist(false, shared...)
}

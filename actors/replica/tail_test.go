package replica

import (
	"testing"

	"github.com/troupe-mq/troupe/actors/replica/logreader"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/partition"
)

// The tail cache stays bounded after a snapshot replaces the log.
func TestTailLimitSurvivesSnapshot(t *testing.T) {
	c := &partitionHandler{
		machine: partition.New(partition.Limits{}),
		tail:    logreader.Tail{Limit: func() int { return 10 }},
	}
	if c.onRestored(40); c.tail.Limit == nil || c.tail.Limit() != 10 {
		t.Error("tail cache limit was reset")
	}
}

// Consumer reads are counted by source, monitoring reads are excluded, and the status reports the
// cache size.
func TestReadsAreCounted(t *testing.T) {
	n := newSingleNode(t)
	const size = logreader.TailBytes / 4
	for range 12 {
		n.produce(batch.Record{Value: make([]byte, size)})
	}
	v := n.ref.View()
	counted := func(label string, memory, store uint64) {
		t.Helper()
		if m, s := n.metrics.TailReads.Load(), n.metrics.StoreReads.Load(); m != memory || s != store {
			t.Errorf("%s: got %d memory reads and %d store reads, want %d and %d", label, m, s, memory, store)
		}
	}
	read := func(offset int64) {
		t.Helper()
		if chunks, err := v.Read(offset, logreader.Limits{
			MaxBytes: 1, MinOne: true, Upto: v.HighWatermark,
		}); err != nil || len(chunks) != 1 {
			t.Fatal(len(chunks), err)
		}
	}
	read(0)
	counted("the first record", 0, 1)
	read(v.HighWatermark - 1)
	counted("the last record", 1, 1)
	if _, found, err := v.TimeAt(0); err != nil || !found {
		t.Fatal(found, err)
	}
	counted("an observer", 1, 1)
	var s Status
	n.ref.Send(&GetStatus{Done: func(at Status) { s = at }})
	if s.TailBytes < size || s.TailBytes > logreader.TailBytes {
		t.Errorf("cached %d of %d bytes, want between one record and %d", s.TailBytes, s.LogBytes, logreader.TailBytes)
	}
}

// Only the leader and followers with consumers cache records, and idle replicas release them.
func TestTailIsKeptOnlyForReaders(t *testing.T) {
	g := newThreeReplicaGroup(t)
	g.runUntilIdle()
	leader, reader := g.leader(), g.nodes[2]
	reader.ref.RecordFollowerRead()
	records := batch.Build([]batch.Record{{Value: []byte("v")}})
	leader.ref.Append(&AppendRequest{Batches: records, Epoch: -1, Done: func(AppendResult) {}})
	g.run()
	g.advanceHeartbeats(tailExpiryIntervals)
	for _, n := range g.nodes {
		if v := n.ref.View(); v.HighWatermark != 1 || v.HasTail() != (n == leader || n == reader) {
			t.Errorf("node %d: high watermark = %d, has a tail = %t", n.id, v.HighWatermark, v.HasTail())
		}
	}
	g.advanceHeartbeats(tailExpiryIntervals)
	for _, n := range g.nodes {
		v := n.ref.View()
		if v.HasTail() || !n.ref.IsIdle() {
			t.Errorf("node %d: has a tail = %t, idle = %t, want false and true", n.id, v.HasTail(), n.ref.IsIdle())
		}
		if chunks, err := v.Read(0, logreader.Limits{MinOne: true, Upto: 1}); err != nil || len(chunks) != 1 {
			t.Errorf("node %d: read %d chunks, %v, want 1", n.id, len(chunks), err)
		}
	}
}

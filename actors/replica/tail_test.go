package replica

import (
	"fmt"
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

	c.onRestored(40)

	if c.tail.Limit == nil {
		t.Fatal("the tail cache has no limit after the snapshot")
	}
	checkEqual(t, "tail cache limit", c.tail.Limit(), 10)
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
		checkEqual(t, label+": memory reads", n.metrics.TailReads.Load(), memory)
		checkEqual(t, label+": store reads", n.metrics.StoreReads.Load(), store)
	}
	read := func(offset int64) {
		t.Helper()
		chunks, err := v.Read(offset, logreader.Limits{MaxBytes: 1, MinOne: true, Upto: v.HighWatermark})
		requireEqual(t, "read error", err, nil)
		requireEqual(t, "chunks read", len(chunks), 1)
	}

	read(0)
	counted("the first record", 0, 1)

	read(v.HighWatermark - 1)
	counted("the last record", 1, 1)

	_, found, err := v.TimeAt(0)
	requireEqual(t, "TimeAt(0): error", err, nil)
	requireEqual(t, "TimeAt(0): found", found, true)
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
		v := n.ref.View()
		node := fmt.Sprintf("node %d after the write", n.id)
		checkEqual(t, node+": high watermark", v.HighWatermark, 1)
		checkEqual(t, node+": HasTail()", v.HasTail(), n == leader || n == reader)
	}

	// The caches expire, and the record is then read from the store.
	g.advanceHeartbeats(tailExpiryIntervals)
	for _, n := range g.nodes {
		v := n.ref.View()
		node := fmt.Sprintf("node %d after the expiry", n.id)
		checkEqual(t, node+": HasTail()", v.HasTail(), false)
		checkEqual(t, node+": IsIdle()", n.ref.IsIdle(), true)

		chunks, err := v.Read(0, logreader.Limits{MinOne: true, Upto: 1})
		checkEqual(t, node+": read error", err, nil)
		checkEqual(t, node+": chunks read", len(chunks), 1)
	}
}

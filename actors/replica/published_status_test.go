package replica

import (
	"errors"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

func (g *testGroup) commitOneRecord() {
	records := batch.Build([]batch.Record{{Value: []byte("v")}})
	g.leader().ref.Append(&AppendRequest{Batches: records, Epoch: -1, Done: func(AppendResult) {}})
	g.run()
}

func TestStatusIsPublishedByTicksAndNotByWrites(t *testing.T) {
	g := newThreeReplicaGroup(t)
	g.runUntilIdle()
	leader := g.leader()
	g.commitOneRecord()
	if s := leader.ref.Status(); !s.Established || s.InSync != 3 || s.Counts.Records != 0 {
		t.Errorf("after a write: got %+v, want the status of the idle leader", s)
	}
	g.advanceHeartbeat()
	if s := leader.ref.Status(); s.Counts.Records != 1 || s.TailBytes == 0 {
		t.Errorf("after a heartbeat: got %+v, want one cached record", s)
	}
	g.advanceHeartbeats(3 * tailExpiryIntervals)
	for _, n := range g.nodes {
		got, want := n.ref.Status(), n.actor.buildStatus()
		if got.Status != want.Status || got.Counts != want.Counts || got.TailBytes != 0 {
			t.Errorf("idle node %d: got %+v, want %+v", n.id, got, want)
		}
	}
	if n := testing.AllocsPerRun(100, leader.actor.publishStatus); n != 0 {
		t.Errorf("publishing the status allocates %g times, want 0", n)
	}
}

func TestStatusShowsGrowingLagOfAbsentFollower(t *testing.T) {
	g := newThreeReplicaGroup(t)
	g.runUntilIdle()
	leader := g.leader()
	g.isolated = leader.id%3 + 1
	g.commitOneRecord()
	g.advanceHeartbeats(20)
	lag := func() time.Duration {
		followers := leader.ref.Status().Followers
		return max(followers[0].LagTime, followers[1].LagTime)
	}
	before := lag()
	polltest.Until(t, "the lag to grow without a mailbox batch", func() bool { return lag() > before })
}

func TestStatusShowsQuarantine(t *testing.T) {
	g := newThreeReplicaGroup(t)
	g.runUntilIdle()
	n := g.leader()
	n.expectQuarantine = true
	n.ref.Send(&CorruptionDetected{Cause: errors.New("checksum mismatch")})
	g.run()
	if s := n.ref.Status(); !s.Quarantined || len(s.Followers) != 0 {
		t.Errorf("got %+v, want a quarantined replica without followers", s)
	}
}

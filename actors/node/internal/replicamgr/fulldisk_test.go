package replicamgr

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/replica/logreader"
	"github.com/troupe-mq/troupe/protocol/remotelog"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/raft/partition"
	"github.com/troupe-mq/troupe/storage"
)

func TestObsoleteReplicaIsUploadedAndLargerThanLeaderLog(t *testing.T) {
	var leader replica.View
	leader.HighWatermark = 110
	leader.SetSource(logreader.Source{
		Remote: partition.RemoteState{Manifest: remotelog.Manifest{{End: 100}}, LocalStart: 80},
	})
	for r, want := range map[localRange]bool{
		{End: 40}: true, {End: 100}: true, {End: 101}: false, {Start: 70, End: 100}: false, {End: 39}: false,
	} {
		if got := r.isObsolete(&leader); got != want {
			t.Errorf("offsets [%d, %d): obsolete is %t, want %t", r.Start, r.End, got, want)
		}
	}
}

func TestObsoleteReplicaRetainedWithoutQuorum(t *testing.T) {
	type ids = []storage.ReplicaID
	three := []uint64{7, 8, 9}
	for name, c := range map[string]struct {
		voters, outgoing []uint64
		caughtUp         ids
		full             []metadata.NodeID
		want             bool
	}{
		"two healthy voters":      {voters: three, caughtUp: ids{7, 8}, want: true},
		"not the leader":          {voters: three},
		"follower is in sync":     {voters: three, caughtUp: ids{7, 8, 9}},
		"other follower lags":     {voters: three, caughtUp: ids{7}},
		"other follower is full":  {voters: three, caughtUp: ids{7, 8}, full: []metadata.NodeID{2}},
		"other voter is replaced": {voters: []uint64{6, 7, 9}, caughtUp: ids{6, 7}},
		"two voters":              {voters: []uint64{7, 9}, caughtUp: ids{7, 8}},
		"joint configuration":     {voters: three, outgoing: []uint64{7, 9}, caughtUp: ids{7, 8}},
	} {
		mgr := &Manager{Options: Options{Space: &fakeSpace{full: c.full}}}
		p := &metadata.Partition{Replicas: []metadata.Replica{{ID: 7, Node: 1}, {ID: 8, Node: 2}, {ID: 9, Node: 3}}}
		leader := &replica.View{CaughtUp: c.caughtUp, Conf: &raftpb.ConfState{Voters: c.voters, VotersOutgoing: c.outgoing}}
		if got := mgr.hasQuorumWithout(9, leader, p); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}

func TestQuorumNeedsLowDisk(t *testing.T) {
	p := &metadata.Partition{Replicas: []metadata.Replica{{ID: 7, Node: 1}, {ID: 8, Node: 2}, {ID: 9, Node: 3}}}
	for _, c := range []struct {
		caughtUp []storage.ReplicaID
		low      []metadata.NodeID
		want     bool
	}{
		{[]storage.ReplicaID{7}, nil, false},
		{[]storage.ReplicaID{7, 8, 9}, []metadata.NodeID{3}, false},
		{[]storage.ReplicaID{7, 8, 9}, []metadata.NodeID{2, 3}, true},
		{[]storage.ReplicaID{7, 9}, []metadata.NodeID{3}, true},
	} {
		mgr := &Manager{Options: Options{Space: &fakeSpace{full: c.low}}}
		if got := mgr.quorumNeedsLowDisk(p, c.caughtUp); got != c.want {
			t.Errorf("caught up %v, low nodes %v: got %t, want %t", c.caughtUp, c.low, got, c.want)
		}
	}
}

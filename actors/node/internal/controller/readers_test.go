package controller

import (
	"context"
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/nodehealth"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// copyingGroup is a Raft group whose leader on node 1 copies a short log to replica 2.
type copyingGroup struct{ LeaderTracker }

func (copyingGroup) LeaderOf(storage.RaftGroupID) clusterinfo.LeaderAndISR {
	return clusterinfo.LeaderAndISR{Known: true, Node: 1, InSync: []metadata.NodeID{1}}
}

func (copyingGroup) QuorumStatus(context.Context, storage.RaftGroupID) (clusterinfo.QuorumStatus, error) {
	return clusterinfo.QuorumStatus{
		Members: []clusterinfo.ReplicaProgress{{Replica: 1}, {Replica: 2, RecentActive: true, Lag: 10}},
	}, nil
}

func TestTopicStatusDuringMove(t *testing.T) {
	nodeCtx := nodectx.New(nodectx.Options{ID: 1, Runtime: actors.Goroutines{}})
	nodeCtx.SetHealth(nodehealth.HealthyView(1, 2))
	nodeCtx.SetImage(&metadata.Image{Topics: map[string]*metadata.Topic{"t": {Partitions: []*metadata.Partition{{
		Replicas: []metadata.Replica{{ID: 2, Node: 2, Pending: true}},
		Leaving:  []metadata.Replica{{ID: 1, Node: 1}, {ID: 3, Node: 3, Pending: true}},
	}}}}})
	got, err := New(nodeCtx, Options{Leaders: copyingGroup{}, Quorums: copyingGroup{}}).Topic(t.Context(), "t")
	want := []ReplicaStatus{
		{Node: 2, Replica: 2, Role: "voter", Up: true, Pending: true, Lag: 10},
		{Node: 1, Replica: 1, Role: "leader", Up: true, InSync: true, Leaving: true},
	}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got %+v, %v, want %+v", got, err, want)
	}
}

package clusterhealth

import (
	"testing"

	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

func TestLastCopyImpact(t *testing.T) {
	const group, damaged, source = 256, 11, 12
	image := metadata.NewMachine().Image()
	part := &metadata.Partition{Topic: "t", RaftGroup: group, Replicas: []metadata.Replica{
		{ID: damaged, Node: 1}, {ID: source, Node: 2}, {ID: 13, Node: 3, Lost: true},
	}}
	image.Topics["t"] = &metadata.Topic{Name: "t", Partitions: []*metadata.Partition{part}}
	image.RaftGroups[group] = metadata.RaftGroupRef{Topic: "t"}
	for id := range metadata.NodeID(5) {
		image.Nodes[id] = &metadata.Node{ID: id}
	}

	pending := PendingRepair{RaftGroup: group, Replica: damaged}
	for name, c := range map[string]struct {
		repair PendingRepair
		node   metadata.NodeID
		want   int
	}{
		"possible source": {pending, 2, 1},
		"damaged node":    {pending, 1, 0},
		"lost replica":    {pending, 3, 0},
		"no replica":      {pending, 4, 0},
		"ruled out":       {PendingRepair{RaftGroup: group, Replica: damaged, RuledOut: []storage.ReplicaID{source}}, 2, 0},
		"moved replica":   {PendingRepair{RaftGroup: group, Replica: 10}, 2, 0},
		"deleted topic":   {PendingRepair{RaftGroup: group + 1, Replica: damaged}, 2, 0},
	} {
		reports := map[metadata.NodeID]Report{1: {PendingRepairs: []PendingRepair{c.repair}}}
		if got := LastCopyImpact(image, reports, c.node); len(got) != c.want {
			t.Errorf("%s: got %q, want %d consequences", name, got, c.want)
		}
	}
}

package leadership

import (
	"maps"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/nodehealth"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// rackCase is a partition that node 1 leads. Nodes 1, 2 and 3 are in racks a, b and c.
type rackCase struct {
	leaderRacks string
	assignment  []metadata.NodeID
	unhealthy   map[metadata.NodeID]nodehealth.Status
	want        storage.ReplicaID
}

func (c rackCase) start(t *testing.T) (*Manager, *testPartition) {
	assignment := testAssignment(c.assignment...)
	topic := &metadata.Topic{
		Partitions: []*metadata.Partition{assignment},
		Configs:    map[string]string{configdef.TopicLeaderRacks: c.leaderRacks},
	}
	node := nodectx.New(nodectx.Options{ID: 1, Runtime: actors.Goroutines{}})
	node.SetImage(&metadata.Image{
		Nodes:      map[metadata.NodeID]*metadata.Node{1: {Rack: "a"}, 2: {Rack: "b"}, 3: {Rack: "c"}},
		Topics:     map[string]*metadata.Topic{"t": topic},
		RaftGroups: map[storage.RaftGroupID]metadata.RaftGroupRef{assignment.RaftGroup: {Topic: "t"}},
	})

	health := map[metadata.NodeID]nodehealth.Status{1: healthy, 2: healthy, 3: healthy}
	maps.Copy(health, c.unhealthy)
	node.SetHealth(&nodehealth.View{Self: 1, Nodes: health})

	p := newTestPartition(t, assignment)
	return New(node, p, p), p
}

func TestBalancerSubstitutesWithinLeaderRacks(t *testing.T) {
	down := nodehealth.Status{State: nodehealth.Down}
	heldDown := nodehealth.Status{State: nodehealth.Healthy, HoldDown: time.Minute}
	firstIsDown := map[metadata.NodeID]nodehealth.Status{2: down}

	for name, c := range map[string]rackCase{
		"the preferred leader can lead": {
			leaderRacks: "b,c", assignment: []metadata.NodeID{2, 3, 1}, want: replicaOn(2),
		},
		"the preferred leader is down": {
			leaderRacks: "b,c", assignment: []metadata.NodeID{2, 3, 1}, unhealthy: firstIsDown, want: replicaOn(3),
		},
		"the substitute failed recently": {
			leaderRacks: "b,c", assignment: []metadata.NodeID{2, 3, 1},
			unhealthy: map[metadata.NodeID]nodehealth.Status{2: down, 3: heldDown},
		},
		"the leader is in a preferred rack": {
			leaderRacks: "a,b,c", assignment: []metadata.NodeID{2, 3, 1}, unhealthy: firstIsDown,
		},
		"no other replica is in a preferred rack": {
			leaderRacks: "b", assignment: []metadata.NodeID{2, 3, 1}, unhealthy: firstIsDown,
		},
		"the assignment ranks the leader higher": {
			leaderRacks: "b,c", assignment: []metadata.NodeID{2, 1, 3}, unhealthy: firstIsDown,
		},
		"no preference": {assignment: []metadata.NodeID{2, 3, 1}, unhealthy: firstIsDown},
	} {
		mgr, p := c.start(t)

		if got := mgr.preferredTarget(p.ref); got != c.want {
			t.Errorf("%s: got a transfer to replica %d, want %d", name, got, c.want)
		}
	}
}

func TestDrainFollowsAssignmentWithLeaderRacks(t *testing.T) {
	for name, c := range map[string]rackCase{
		"with a preference":    {leaderRacks: "a,c", assignment: []metadata.NodeID{1, 3, 2}, want: replicaOn(3)},
		"without a preference": {assignment: []metadata.NodeID{1, 3, 2}},
	} {
		mgr, p := c.start(t)

		if got := mgr.drainTarget(p.ref); got != c.want {
			t.Errorf("%s: got a transfer to replica %d, want %d", name, got, c.want)
		}
	}
}

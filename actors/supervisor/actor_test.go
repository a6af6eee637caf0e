package supervisor

import (
	"errors"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// A rejected command does not block later commands. An unknown outcome ends the round.
func TestCommitAllContinuesAfterRejection(t *testing.T) {
	command := func(s storage.RaftGroupID) metadata.Command {
		return metadata.Command{AlterReplicas: &metadata.AlterReplicas{RaftGroup: s}}
	}
	submit := func(c metadata.Command) (metadata.Result, error) {
		switch c.AlterReplicas.RaftGroup {
		case 1:
			return metadata.Result{Err: protocol.Errorf(kerr.InvalidRequest, "no")}, nil
		case 3:
			return metadata.Result{}, errors.New("timed out")
		}
		return metadata.Result{}, nil
	}
	results := commitAll([]metadata.Command{command(1), command(2), command(3), command(4)}, submit)
	if len(results) != 2 || results[0].rejection == nil || results[1].rejection != nil ||
		results[1].command.AlterReplicas.RaftGroup != 2 {
		t.Errorf("%+v", results)
	}
}

func TestTargetAttrsNameRoles(t *testing.T) {
	got := fmt.Sprint(targetAttrs([]metadata.Target{{Node: 2}, {Node: 3, Role: metadata.Reader}, {Node: 1}}))
	if want := "[voters [2 1] learners [3]]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// reachabilityStub is a Node that can reach exactly one node.
type reachabilityStub struct {
	Node
	reachable metadata.NodeID
}

func (s *reachabilityStub) Alive(id metadata.NodeID) bool { return id == s.reachable }

// A node that has just restarted or is low on disk space accepts no moves, but it is up.
func TestStatusReportsCurrentReachability(t *testing.T) {
	image := *metadata.NewMachine().Image()
	image.Nodes = map[metadata.NodeID]*metadata.Node{1: {ID: 1}, 2: {ID: 2}}
	last := New(DefaultLimits).buildStatus(Input{Image: &image, Usable: func(metadata.NodeID) bool { return false }})
	node := &reachabilityStub{}
	a := &Actor{node: node}
	a.status.Store(&last)
	for id := range image.Nodes {
		node.reachable = id
		if nodes := a.Status().Nodes; nodes[0].Up != (id == 1) || nodes[1].Up != (id == 2) {
			t.Errorf("got %+v, want only node %d up", nodes, id)
		}
	}
}

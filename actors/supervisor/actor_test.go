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
	const rejected, accepted, timedOut, skipped = 1, 2, 3, 4
	command := func(s storage.RaftGroupID) metadata.Command {
		return metadata.Command{AlterReplicas: &metadata.AlterReplicas{RaftGroup: s}}
	}
	submit := func(c metadata.Command) (metadata.Result, error) {
		switch c.AlterReplicas.RaftGroup {
		case rejected:
			return metadata.Result{Err: protocol.Errorf(kerr.InvalidRequest, "no")}, nil
		case timedOut:
			return metadata.Result{}, errors.New("timed out")
		}
		return metadata.Result{}, nil
	}
	commands := []metadata.Command{command(rejected), command(accepted), command(timedOut), command(skipped)}

	results := commitAll(commands, submit)

	if len(results) != 2 {
		t.Fatalf("got %d results, want only the 2 before the timeout: %+v", len(results), results)
	}
	if results[0].rejection == nil {
		t.Error("got no rejection for the first command, want one")
	}
	if results[1].rejection != nil {
		t.Errorf("got rejection %v for the second command, want nil", results[1].rejection)
	}
	if got := results[1].command.AlterReplicas.RaftGroup; got != accepted {
		t.Errorf("got the second result for Raft group %v, want %v", got, accepted)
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

		nodes := a.Status().Nodes
		for i, n := range []metadata.NodeID{1, 2} {
			if got, want := nodes[i].Up, n == id; got != want {
				t.Errorf("only node %d is reachable: got Up = %t for node %d, want %t", id, got, n, want)
			}
		}
	}
}

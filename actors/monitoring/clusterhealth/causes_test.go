package clusterhealth

import (
	"fmt"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/storagetest/cputime"
)

// A failed node is a single root cause, regardless of the number of affected partitions.
func TestCausesGroupsProblemsUnderDownNode(t *testing.T) {
	s := newTestCluster(t)
	s.kill(3)
	s.Reports[1] = Report{
		Node:    1,
		Lagging: []LaggingReplica{{RaftGroup: s.Image.Topics["t"].Partitions[0].RaftGroup, Node: 3, Entries: 7}},
	}
	c := s.Assess()
	if len(c.Problems) < 5 {
		t.Fatalf("only %d problems: %+v", len(c.Problems), c.Problems)
	}
	all := c.Causes()
	if len(all) != 1 || all[0].Kind != NodeDown || all[0].Node != 3 || len(all[0].Effects) != len(c.Problems)-1 {
		t.Errorf("%+v", all)
	}
}

// A lagging replica on a live node is not attributed to another node's failure.
func TestCausesSeparatesIndependentProblems(t *testing.T) {
	s := newTestCluster(t)
	s.kill(3)
	part := s.Image.Topics["t"].Partitions[0]
	l := s.leaders[part.RaftGroup]
	l.InSync = []metadata.NodeID{1}
	s.leaders[part.RaftGroup] = l
	c := s.Assess()
	kinds := ""
	for _, x := range c.Causes() {
		kinds += fmt.Sprintf("%s %s %d; ", x.Kind, x.Partition, len(x.Effects))
	}
	if want := fmt.Sprintf("node-down  %d; under-replicated t-0 0; ", len(c.Problems)-2); kinds != want {
		t.Errorf("%q, want %q", kinds, want)
	}
}

// Causes must stay fast when many partitions have independent problems.
func TestCausesOfManyProblems(t *testing.T) {
	var c Cluster
	for i := range 50_000 {
		c.Problems = append(c.Problems, Problem{
			Kind:      Leaderless,
			Node:      -1,
			Partition: fmt.Sprint("t-", i),
			CausedBy:  []metadata.NodeID{3}[:i%2],
		})
	}
	c.Problems = append(c.Problems, Problem{Kind: NodeDown, Node: 3})
	elapsed := cputime.Time(t, func() {
		if all := c.Causes(); len(all) != 25_001 || len(all[25_000].Effects) != 25_000 {
			t.Errorf("got %d causes, want 25001 with 25000 effects on the last", len(all))
		}
	})
	t.Logf("50,000 problems in %v", elapsed)
	if elapsed > time.Second {
		t.Errorf("took %v, want at most 1s", elapsed)
	}
}

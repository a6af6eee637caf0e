package health

import (
	"fmt"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/storagetest/cputime"
)

// A dead node is one thing that is wrong, however much it holds back.
func TestADeadNodeIsOneCause(t *testing.T) {
	s := stage(t)
	s.kill(3)
	s.Reports[1] = Report{Node: 1, Behind: []Behind{{RaftGroup: s.Image.Topics["t"].Partitions[0].RaftGroup, Node: 3, Entries: 7}}}
	c := s.Assess()
	if len(c.Problems) < 5 {
		t.Fatalf("only %d problems: %+v", len(c.Problems), c.Problems)
	}
	all := c.Causes()
	if len(all) != 1 || all[0].Kind != NodeDown || all[0].Node != 3 || len(all[0].Effects) != len(c.Problems)-1 {
		t.Errorf("%+v", all)
	}
}

// A replica that is behind though its node is up is no effect of another node that is down.
func TestWhatHasItsOwnCauseStaysApart(t *testing.T) {
	s := stage(t)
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

// Who looks at a large cluster that is in trouble waits no longer than for a small one: here each
// of many partitions has a trouble of its own.
func TestCausesOfManyProblems(t *testing.T) {
	var c Cluster
	for i := range 50_000 {
		c.Problems = append(c.Problems, Problem{Kind: Leaderless, Node: -1, Partition: fmt.Sprint("t-", i), Because: []metadata.NodeID{3}[:i%2]})
	}
	c.Problems = append(c.Problems, Problem{Kind: NodeDown, Node: 3})
	took := cputime.Time(t, func() {
		if all := c.Causes(); len(all) != 25_001 || len(all[25_000].Effects) != 25_000 {
			t.Errorf("%d causes", len(all))
		}
	})
	t.Logf("50,000 problems in %v", took)
	if took > time.Second {
		t.Errorf("it took %v", took)
	}
}

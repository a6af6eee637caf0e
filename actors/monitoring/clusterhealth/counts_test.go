package clusterhealth

import (
	"os"
	"regexp"
	"testing"
)

func TestKindsListsEveryConstant(t *testing.T) {
	source, err := os.ReadFile("kinds.go")
	if err != nil {
		t.Fatal(err)
	}
	declared := regexp.MustCompile(`Kind = "(.+)"`).FindAllSubmatch(source, -1)
	if len(declared) != len(kinds) {
		t.Errorf("%d kinds are declared and %d are listed", len(declared), len(kinds))
	}
	for _, m := range declared {
		if Kind(m[1]).rank() < 0 {
			t.Errorf("%s is not listed, so it has no metric or alert", m[1])
		}
	}
}

func TestCountsIncludePartitionsWithoutLiveReplica(t *testing.T) {
	s := newTestCluster(t)
	s.kill(3)
	c := s.Assess()
	got := c.CountProblems()
	if len(got) != len(kinds) || got[Leaderless] != 1 || got[NodeDown] != 1 || got[UnderReplicated] != 3 {
		t.Errorf("got counts %v for the problems %v", got, s.problems())
	}
	if total, leaderless := s.CountPartitions(); total != 3 || leaderless != 1 {
		t.Errorf("got %d of %d partitions leaderless, want 1 of 3", leaderless, total)
	}
}

func TestCountProblemsOmitsUnconfirmedZeros(t *testing.T) {
	for _, missing := range []bool{false, true} {
		s := newTestCluster(t)
		s.Reports[1] = Report{Node: 1, Stalls: []Stall{{Phase: OutOfSpace}}}
		s.Reports[2] = Report{Node: 2, Incomplete: true}
		if missing {
			delete(s.Reports, 2)
		}
		c := s.Assess()
		got := c.CountProblems()
		_, hasBlocked := got[ConsumersBlocked]
		_, hasLeaderless := got[Leaderless]
		if hasBlocked || !hasLeaderless || got[DiskLow] != 1 {
			t.Errorf("missing=%t: got %v, want disk-low and leaderless, but not consumers-blocked", missing, got)
		}
	}
}

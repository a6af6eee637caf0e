package clusterhealth

import (
	"fmt"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/actors/monitoring/diagnosis"
	"github.com/troupe-mq/troupe/raft/metadata"
)

func TestIncompatibleNodesAreNamedWithoutRecovery(t *testing.T) {
	for name, incompatible := range map[string][]metadata.NodeID{
		"with the only replica of a partition": {3},
		"a majority":                           {2, 3},
	} {
		s := newTestCluster(t)
		s.Mismatches = map[metadata.NodeID]Mismatch{}
		for _, id := range incompatible {
			s.kill(id)
			s.Mismatches[id] = Mismatch{Build: "v9", Reason: "both versions"}
		}

		c := s.Assess()
		if causes := c.Causes(); c.Healthy || len(causes) != len(incompatible) || causes[0].Kind != Incompatible {
			t.Errorf("%s: got healthy=%t and causes %+v, want one per incompatible node", name, c.Healthy, causes)
		}
		if !diagnosis.Has(c.Findings, diagnosis.Code(Incompatible)) || c.nodeOf(3).Version != "v9" {
			t.Errorf("%s: got findings %v and nodes %+v, want the mismatch and the build", name, c.Findings, c.Nodes)
		}

		text := fmt.Sprint(c.Findings, c.Problems)
		for _, misleading := range []string{"recover", "replace", "permanent", "down"} {
			if strings.Contains(text, misleading) {
				t.Errorf("%s: got %q in %s", name, misleading, text)
			}
		}
	}
}

func TestUpgradePendingOnceAllNodesSupportLevel(t *testing.T) {
	s := newTestCluster(t)
	for id := range metadata.NodeID(3) {
		checkLines(t, s.problems())
		s.apply(metadata.Command{RegisterNode: &metadata.RegisterNode{Node: metadata.Node{
			ID: id + 1, Incarnation: uint64(id) + 1,
			Features: map[string]metadata.LevelRange{metadata.ClusterVersion: {Min: 1, Max: 2 + int16(id)}},
		}}})
	}

	checkLines(t, s.problems(), "upgrade-pending -1 : all nodes support troupe.version 2; when you no longer need "+
		"to roll back, run: troupe broker features --set troupe.version=2 --yes")
	if !s.Assess().Healthy {
		t.Error("the cluster is not healthy")
	}
}

package clusterhealth

import (
	"fmt"
	"testing"
)

func TestRackQuorumWarning(t *testing.T) {
	warning := func(rack, partitions string) string {
		return fmt.Sprintf("rack-quorum -1 : the loss of rack %q would stop %s; "+
			"each rack must hold fewer than half of the voters", rack, partitions)
	}
	for racks, want := range map[[3]string][]string{
		{"a", "a", "a"}: nil,
		{"a", "", ""}:   nil,
		{"a", "b", "c"}: {warning("c", "t-2")},
		{"a", "a", "b"}: {warning("a", "__meta, t-0, t-1"), warning("b", "t-2")},
	} {
		c := newTestCluster(t)
		for id, n := range c.Image.Nodes {
			n.Rack = racks[id-1]
		}
		checkLines(t, c.problems(), want...)
		if !c.Assess().Healthy {
			t.Errorf("racks %q: a warning made the cluster unhealthy", racks)
		}
	}
}

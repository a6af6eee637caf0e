package handler

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

func TestClusterWideCordonIsRejected(t *testing.T) {
	cordon := map[string]*string{configdef.CordonedLogDirs: new("*")}
	if checkPlacementSettings(newFakeCluster(t, 3), metadata.DefaultNode, cordon) == nil {
		t.Error("accepted a cluster-wide cordon")
	}
}

func TestDefaultLeaderRacksValidation(t *testing.T) {
	c := newFakeCluster(t, 3)
	c.Image().Nodes[1].Rack = "a"

	for name, tc := range map[string]struct {
		node  metadata.NodeID
		racks *string
		want  int16
	}{
		"known rack":      {node: metadata.DefaultNode, racks: new("a")},
		"deletion":        {node: metadata.DefaultNode},
		"misspelled rack": {node: metadata.DefaultNode, racks: new("a,x"), want: kerr.InvalidConfig.Code},
		"single node":     {node: 1, racks: new("a"), want: kerr.InvalidRequest.Code},
	} {
		set := map[string]*string{configdef.DefaultLeaderRacks: tc.racks}

		var got int16
		if err := checkPlacementSettings(c, tc.node, set); err != nil {
			got = err.Kafka.Code
		}

		if got != tc.want {
			t.Errorf("%s: got error code %d, want %d", name, got, tc.want)
		}
	}
}

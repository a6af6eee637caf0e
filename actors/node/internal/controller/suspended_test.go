package controller

import (
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/actors/supervisor"
	"github.com/troupe-mq/troupe/raft/metadata"
)

func TestSuspendedMoves(t *testing.T) {
	image := &metadata.Image{Topics: map[string]*metadata.Topic{"t": {Partitions: []*metadata.Partition{{}}}}}
	draining := []supervisor.NodeStatus{{ID: 3, Drain: &supervisor.DrainStatus{Partitions: 1}}}
	for want, s := range map[string]supervisor.Status{
		"node 4 is down":  {Running: []supervisor.MoveStatus{{Topic: "t", Stalled: "node 4 is down"}}},
		"too large":       {Rejected: []supervisor.RejectedChange{{Subject: "t-0", Reason: "too large"}}},
		"draining node 3": {Nodes: draining},
		"avoids node 2":   {Nodes: []supervisor.NodeStatus{{ID: 2, Up: true, CooldownSeconds: 60}}},
	} {
		if got := suspendedMoves(image, s); len(got) != 1 || !strings.Contains(got[0].Detail, want) {
			t.Errorf("got %+v, want one reason with %q", got, want)
		}
	}
	progressing := supervisor.Status{Nodes: draining, Running: []supervisor.MoveStatus{{Topic: "t"}}}
	if got := suspendedMoves(image, progressing); got != nil {
		t.Errorf("got %+v for a drain in progress, want nothing", got)
	}
}

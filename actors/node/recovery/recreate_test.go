package recovery

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// planLoss returns the plan after node 2 is lost, for a topic whose only partition has these replicas.
func planLoss(topic metadata.Topic, registryURL string, replicas []metadata.Replica, survivors ...Survivor) Plan {
	topic.Partitions = []*metadata.Partition{{Topic: topic.Name, RaftGroup: 300, Replicas: replicas}}
	image := &metadata.Image{
		Nodes:  map[metadata.NodeID]*metadata.Node{1: {ID: 1, RegistryURL: registryURL}, 2: {ID: 2}},
		Topics: map[string]*metadata.Topic{topic.Name: &topic},
	}
	return NewPlan(image, []metadata.NodeID{2}, survivors)
}

func TestPlanRecreatesLostPartitions(t *testing.T) {
	lost, joined := metadata.Replica{ID: 20, Node: 2}, metadata.Replica{ID: 10, Node: 1}
	pending := metadata.Replica{ID: 10, Node: 1, Pending: true}
	quarantined := Survivor{RaftGroup: 300, Replica: 10, Node: 1, OutOfService: true}
	only := []metadata.Replica{lost}
	named := func(name string) metadata.Topic { return metadata.Topic{Name: name} }

	for _, test := range []struct {
		plan      Plan
		recreated bool
		mentions  string
	}{
		{planLoss(named("t"), "", only), true, "Offsets stored elsewhere"},
		{planLoss(named("t"), "", []metadata.Replica{lost, pending}), true, "can still commit"},
		{planLoss(named("t"), "", []metadata.Replica{lost, pending}, quarantined), false, "troupe salvage"},
		{planLoss(named("t"), "", []metadata.Replica{lost, joined}, quarantined), false, "troupe salvage"},
		{planLoss(metadata.Topic{Name: "t", UsesBucket: true}, "", only), true, "Tiered records"},
		{planLoss(metadata.Topic{Name: "t", Restoring: true}, "", only), true, "repeat troupe backup restore"},
		{planLoss(named(metadata.ConsumerOffsets), "", only), true, "auto.offset.reset"},
		{planLoss(named(metadata.ShareGroupState), "", only), true, "share.auto.offset.reset"},
		{planLoss(named(metadata.TransactionState), "", only), true, "commit marker"},
		{planLoss(named(metadata.Schemas), "http://registry", only), true, "rejects new schemas"},
		{planLoss(named(metadata.Schemas), "", only), false, "external schema registry"},
	} {
		p := test.plan
		isListedOnce := len(p.Recreations)+len(p.Unrecoverable) == 1
		isMentioned := slices.ContainsFunc(p.Consequences, func(s string) bool {
			return strings.Contains(s, test.mentions)
		})
		if !isListedOnce || len(p.Recreations) == 1 != test.recreated || !isMentioned {
			t.Errorf("got plan %+v, want recreated = %t and a mention of %q", p, test.recreated, test.mentions)
		}
	}
}

func TestFirstOffsetLeavesGap(t *testing.T) {
	got := fmt.Sprint(FirstOffset(0), FirstOffset(offsetGap-1), FirstOffset(offsetGap+5))
	if want := "1000000000000 2000000000000 2000000000000"; got != want {
		t.Errorf("got offsets %s, want %s", got, want)
	}
}

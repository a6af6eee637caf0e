package clusterhealth

import (
	"strconv"
	"testing"

	"github.com/troupe-mq/troupe/raft/metadata"
)

func TestMissingObjectStoreIsOneDifference(t *testing.T) {
	m := metadata.NewMachine()
	commands := []metadata.Command{
		{FormCluster: &metadata.FormCluster{ClusterID: "c", InitialNodes: map[metadata.NodeID]uint64{1: 1, 2: 2, 3: 3}}},
	}
	for i, url := range []string{"s3://a", "s3://b", ""} {
		node := metadata.Node{ID: metadata.NodeID(i + 1), Incarnation: uint64(i + 1), Settings: map[string]string{
			"object.store.url": url, "remote.log.storage.system.enable": strconv.FormatBool(url != ""),
		}}
		commands = append(commands, metadata.Command{RegisterNode: &metadata.RegisterNode{Node: node}})
	}

	for _, c := range commands {
		data, err := c.Encode()
		if err != nil {
			t.Fatal(err)
		}
		if r, err := m.Apply(m.Image().Index+1, 1, data); err != nil || r.(metadata.Result).Err != nil {
			t.Fatal(err, r)
		}
	}

	const want = "object.store.url differs: a hidden value on nodes [1], another hidden value on nodes [2], " +
		"empty on nodes [3]"
	if got := assessSettings(m.Image()); len(got) != 1 || got[0].Reason != want {
		t.Errorf("got %+v, want only %q", got, want)
	}
}

package membership

import (
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

func TestReturningMemberConnectsToSuccessors(t *testing.T) {
	ours, foreign := map[metadata.NodeID]uint64{0: 1, 1: 1}, map[metadata.NodeID]uint64{0: 2, 1: 2}
	tr := &unreachableTransport{up: 6}
	node := nodectx.New(nodectx.Options{Runtime: noWaitRuntime{}, Transport: tr})
	tr.stop = node.Stop
	node.SetIdentity(&storage.Node{Incarnation: 1, BootstrapMembers: ours})
	image := metadata.NewMachine().Image()
	image.Nodes[1], image.Nodes[2] = &metadata.Node{ID: 1, Incarnation: 1}, &metadata.Node{ID: 2, Incarnation: 1}
	image.RetiredIncarnations = map[metadata.NodeID][]uint64{3: {1}}
	node.SetImage(image)
	m := New(node, Options{})
	for _, h := range []handshake{
		{Node: 1, Incarnation: 1, BootstrapMembers: ours, Control: "moved"},
		{Node: 2, Incarnation: 2, BootstrapMembers: ours, Control: "replaced"},
		{Node: 3, Incarnation: 1, BootstrapMembers: ours, Control: "removed"},
		{Node: 4, Incarnation: 1, BootstrapMembers: ours, Control: "outdated"},
		{Node: 4, Incarnation: 1, BootstrapMembers: ours, Control: "new"},
		{Node: 5, Incarnation: 1, BootstrapMembers: foreign, Control: "foreign"},
		{Node: 6, Incarnation: 1, BootstrapMembers: ours, Control: "connected"},
		{Node: 7, Incarnation: 1, Control: "empty disk"},
	} {
		if _, err := m.handleHandshake(h.Node, h); err != nil {
			t.Fatal(err)
		}
	}
	m.WatchForRemoval()
	if want := []string{"moved", "replaced", "new"}; !slices.Equal(tr.tried, want) {
		t.Errorf("connected to %q, want %q", tr.tried, want)
	}
}

func TestAnnouncedPeersAreBounded(t *testing.T) {
	var u announcedPeers
	image := metadata.NewMachine().Image()
	for id := range metadata.NodeID(maxAnnouncedPeers + 1) {
		u.add(image, handshake{Node: id, Control: "a"})
	}
	if got := u.take(image); len(got) != maxAnnouncedPeers || got[0].id != 1 {
		t.Errorf("got %v, want the latest %d peers", got, maxAnnouncedPeers)
	}
}

func TestAddedNodeLearnsSeedAddressWithoutQuorum(t *testing.T) {
	members := incarnations{1: 10}
	m := newManagerWithPeer(storage.Node{NodeID: 4, BootstrapMembers: members},
		handshake{Node: 1, Incarnation: 10, BootstrapMembers: members, Control: "new"}, Options{Join: []string{"a"}})
	image := metadata.NewMachine().Image()
	image.Nodes[1] = &metadata.Node{ID: 1, Incarnation: 10, Control: "old"}
	m.nodeCtx.SetImage(image)

	m.exchangeAddressesWithSeeds()
	tr := &recordingTransport{}
	m.nodeCtx.Transport = tr
	m.connectToAnnouncedPeers(unreachableCounts{})
	m.restoreRegisteredAddresses()

	if want := []string{"new", "old"}; !slices.Equal(tr.tried, want) {
		t.Errorf("connected to %q, want the announced and then the registered address %q", tr.tried, want)
	}
}

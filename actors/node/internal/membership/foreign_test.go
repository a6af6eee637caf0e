package membership

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// clustersTransport responds to handshakes with the cluster at each address.
type clustersTransport struct {
	transport.Transport
	clusters map[string]incarnations
}

func (t clustersTransport) CallAddress(_ context.Context, address, _ string, _ []byte) ([]byte, error) {
	members, ok := t.clusters[address]
	if !ok {
		return nil, errors.New("connection failed")
	}
	return json.Marshal(handshake{BootstrapMembers: members})
}

// Node 3 has the peers 1@a, 2@b and itself, or only the join address a.
func TestFailIfStandalone(t *testing.T) {
	type clusters = map[string]incarnations
	alone, configured, other := incarnations{3: 30}, incarnations{1: 1, 2: 2, 3: 3}, incarnations{1: 9, 2: 9, 3: 9}
	for name, c := range map[string]struct {
		own      incarnations
		grown    bool // node 4 has joined
		joinOnly bool
		at       clusters
		wantFail bool
	}{
		"volume of a one-node cluster": {own: alone, at: clusters{"a": configured, "b": configured}, wantFail: true},
		"seed in another cluster":      {own: alone, joinOnly: true, at: clusters{"a": configured}, wantFail: true},
		"peers are also standalone":    {own: alone, at: clusters{"a": {1: 10}, "b": {2: 20}}},
		"one wrong peer, one down":     {own: alone, at: clusters{"a": {1: 10}}},
		"peers are about to join":      {own: alone, at: clusters{"a": nil, "b": nil}},
		"member with wrong peers":      {own: configured, at: clusters{"a": other, "b": other}},
		"grown cluster, wrong seed":    {own: alone, grown: true, joinOnly: true, at: clusters{"a": other}},
	} {
		var fatal error
		o := nodectx.Options{
			ID: 3, Runtime: actors.Goroutines{}, Transport: clustersTransport{clusters: c.at},
			Fatal: func(err error) { fatal = err },
		}
		if !c.joinOnly {
			o.Peers = map[metadata.NodeID]transport.Address{1: {Control: "a"}, 2: {Control: "b"}, 3: {Control: "c"}}
		}
		nodeCtx := nodectx.New(o)
		nodeCtx.SetIdentity(&storage.Node{NodeID: 3, BootstrapMembers: c.own})
		image := metadata.NewMachine().Image()
		image.Nodes[3] = &metadata.Node{ID: 3}
		if c.grown {
			image.Nodes[4] = &metadata.Node{ID: 4}
		}
		nodeCtx.SetImage(image)

		New(nodeCtx, Options{Join: []string{"a"}}).FailIfStandalone()

		if (fatal != nil) != c.wantFail {
			t.Errorf("%s: got fatal error %v, want failure=%t", name, fatal, c.wantFail)
		}
	}
}

func TestForeignPeerIsListedUntilItDisconnects(t *testing.T) {
	m, _ := newMember(handshake{Node: 3, BootstrapMembers: incarnations{3: 99}})
	defer m.nodeCtx.Stop()
	m.nodeCtx.InitialMembers = map[metadata.NodeID]transport.Address{1: {}, 3: {}}
	m.rollbackChecked.Store(true)

	m.CheckVerified(3)
	polltest.Until(t, "node 3 is listed", func() bool { return slices.Equal(m.ForeignPeers(), []metadata.NodeID{3}) })

	m.OnPeerDisconnected(3)
	if got := m.ForeignPeers(); len(got) > 0 {
		t.Errorf("got foreign peers %v after the disconnect, want none", got)
	}
}

// Node 1 receives a handshake from node 2 before its image is current.
func TestStandaloneFailsWhenCalledAsMember(t *testing.T) {
	alone, other := incarnations{1: 5}, incarnations{1: 9}
	for name, c := range map[string]struct {
		callerCluster incarnations
		notListed     bool // the caller's metadata lacks node 1
		noQuorum      bool
		randomPort    bool
		change        func(*metadata.Image)
		wantFail      bool
	}{
		"member of another cluster": {callerCluster: other, wantFail: true},
		"only in peers or join":     {callerCluster: other, notListed: true},
		"leftover node":             {callerCluster: other, noQuorum: true},
		"caller without a cluster":  {},
		"caller that has joined":    {callerCluster: alone},
		"reused port":               {callerCluster: other, randomPort: true},
		"grown cluster": {
			callerCluster: other, change: func(i *metadata.Image) { i.Nodes[3] = &metadata.Node{ID: 3} },
		},
		"shrunk cluster": {
			callerCluster: other,
			change:        func(i *metadata.Image) { i.RetiredIncarnations = map[metadata.NodeID][]uint64{3: {7}} },
		},
	} {
		m, fatal := newMember(nil)
		m.HasFixedPort = !c.randomPort
		m.nodeCtx.SetIdentity(&storage.Node{NodeID: 1, Incarnation: 5, BootstrapMembers: alone})
		image := metadata.NewMachine().Image()
		image.Nodes[1] = &metadata.Node{ID: 1}
		if c.change != nil {
			c.change(image)
		}
		m.nodeCtx.SetImage(image)

		call := handshake{
			Node: 2, BootstrapMembers: c.callerCluster, ReceiverIsMember: !c.notListed, HasQuorum: !c.noQuorum,
		}
		if _, err := m.handleHandshake(2, call); err != nil {
			t.Fatal(err)
		}
		m.FailIfStandalone()
		m.nodeCtx.Stop()

		if (*fatal != nil) != c.wantFail {
			t.Errorf("%s: got fatal error %v, want failure=%t", name, *fatal, c.wantFail)
		}
	}
}

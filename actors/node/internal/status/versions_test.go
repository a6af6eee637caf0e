package status

import (
	"slices"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/protocol/adminapi"
	"github.com/troupe-mq/troupe/raft/metadata"
)

type versionedTransport struct {
	funcTransport
	peers []transport.PeerStats
}

func (t versionedTransport) Stats() []transport.PeerStats { return t.peers }

func TestReadinessAndVersionsNameIncompatiblePeer(t *testing.T) {
	o := newJoinedObserver()
	o.Ready = nil
	o.Version = "v1"
	o.nodeCtx.Transport = versionedTransport{peers: []transport.PeerStats{
		{Peer: 2, Version: transport.Version{Build: "v9", MinProtocol: 8, MaxProtocol: 9}},
		{Peer: 3, Version: transport.LocalVersion("v1"), Up: true},
		{Peer: 4},
	}}

	const want = "yet; incompatible version: node 2 uses peer protocol 8 to 9 (build v9), " +
		"but node 1 uses peer protocol 4 (build v1)"
	if err := o.CheckReady(); err == nil || !strings.HasSuffix(err.Error(), want) {
		t.Errorf("got %v, want an error that ends with %q", err, want)
	}

	o.nodeCtx.SetImage(&metadata.Image{Nodes: map[metadata.NodeID]*metadata.Node{1: {}, 2: {}, 4: {}}})
	wantNodes := []adminapi.NodeVersion{
		{ID: 1, Version: "v1", MinPeerProtocol: 4, MaxPeerProtocol: 4},
		{ID: 2, Version: "v9", MinPeerProtocol: 8, MaxPeerProtocol: 9},
		{ID: 4},
	}
	if got := o.Versions().Nodes; !slices.Equal(got, wantNodes) {
		t.Errorf("got versions %+v, want those of the members, %+v", got, wantNodes)
	}
}

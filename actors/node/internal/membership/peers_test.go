package membership

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// recordingTransport records the configured peers.
type recordingTransport struct {
	transport.Transport
	peers []metadata.NodeID
	tried []string // addresses, in order
}

func (t *recordingTransport) Up(metadata.NodeID) bool { return false }

func (t *recordingTransport) SetPeer(n metadata.NodeID, a transport.Address) {
	t.tried = append(t.tried, a.Control)
	if !slices.Contains(t.peers, n) {
		t.peers = append(t.peers, n)
	}
}

func (t *recordingTransport) RemovePeer(n metadata.NodeID) {
	t.peers = slices.DeleteFunc(t.peers, func(p metadata.NodeID) bool { return p == n })
}

func TestUpdatePeersDropsOnlyRemovedNodes(t *testing.T) {
	initialMembers := map[metadata.NodeID]transport.Address{0: {Control: "a"}, 1: {Control: "b"}, 2: {Control: "c"}}
	tr := &recordingTransport{peers: []metadata.NodeID{1, 2}} // as configured by node.Start
	m := New(nodectx.New(nodectx.Options{Runtime: actors.Goroutines{}, Transport: tr, Peers: initialMembers}),
		Options{})
	full := metadata.NewMachine().Image()
	for id, a := range initialMembers {
		full.Nodes[id] = &metadata.Node{ID: id, Control: a.Control}
	}
	full.Nodes[7] = &metadata.Node{ID: 7, Control: "h"}
	check := func(when string, i *metadata.Image, want ...metadata.NodeID) {
		t.Helper()
		m.UpdatePeers(i)
		slices.Sort(tr.peers)
		if !slices.Equal(tr.peers, want) {
			t.Errorf("%s: got peers %v, want %v", when, tr.peers, want)
		}
	}
	check("all", full, 1, 2, 7)
	check("empty image after disk retirement", metadata.NewMachine().Image(), 1, 2, 7)
	check("readmitted", full, 1, 2, 7)
	without := metadata.NewMachine().Image()
	without.Nodes = map[metadata.NodeID]*metadata.Node{0: full.Nodes[0], 1: full.Nodes[1], 7: full.Nodes[7]}
	without.RetiredIncarnations = map[metadata.NodeID][]uint64{2: {5}}
	check("initial member removed", without, 1, 7)
	check("initial member rejoined", full, 1, 2, 7)
}

// unreachableTransport never reaches an initial member. It stops the node after tries address
// changes or 100 failed calls.
type unreachableTransport struct {
	recordingTransport
	up    metadata.NodeID // the only connected node, or 0
	tries int
	calls atomic.Int64 // updated concurrently
	stop  func()
}

func (t *unreachableTransport) Up(n metadata.NodeID) bool { return t.up != 0 && n == t.up }

func (t *unreachableTransport) SetPeer(n metadata.NodeID, a transport.Address) {
	t.recordingTransport.SetPeer(n, a)
	if len(t.tried) == t.tries {
		t.stop()
	}
}

func (t *unreachableTransport) Call(context.Context, metadata.NodeID, string, []byte) ([]byte, error) {
	if t.calls.Add(1) == 100 {
		t.stop()
	}
	return nil, errors.New("peer unreachable")
}

// After an initial member is replaced at a new address, restarted peers must try both its
// registered and its configured address. An address now used by another live node is skipped.
func TestUnreachableInitialMemberAddressesAlternate(t *testing.T) {
	for _, c := range []struct {
		name string
		up   metadata.NodeID
		want []string
	}{
		{"address reused by a node that is down", 0, []string{"c2", "c", "c2", "c"}},
		{"address reused by a live node", 4, []string{"c2", "c2", "c2", "c2"}},
	} {
		tr := &unreachableTransport{up: c.up, tries: 5}
		initialMembers := map[metadata.NodeID]transport.Address{0: {Control: "a"}, 2: {Control: "c"}}
		nodeCtx := nodectx.New(nodectx.Options{Runtime: noWaitRuntime{}, Transport: tr, Peers: initialMembers})
		nodeCtx.SetIdentity(&storage.Node{Incarnation: 7})
		tr.stop = nodeCtx.Stop
		first := metadata.NewMachine().Image()
		first.Nodes[2], first.Nodes[4] = &metadata.Node{ID: 2, Control: "c2"}, &metadata.Node{ID: 4, Control: "c"}
		nodeCtx.SetImage(first)
		m := New(nodeCtx, Options{})
		m.UpdatePeers(first) // connects to node 4
		m.WatchForRemoval()
		if !slices.Equal(tr.tried[1:], c.want) {
			t.Errorf("%s: unexpected addresses tried: %q", c.name, tr.tried[1:])
		}
	}
}

// directTransport dispatches RPCs directly to a peer's registry.
type directTransport struct {
	recordingTransport
	registry *rpc.Registry
}

func (t *directTransport) Call(
	_ context.Context, _ metadata.NodeID, kind string, body []byte,
) (resp []byte, err error) {
	t.registry.Dispatch(1, kind, body, func(b []byte, e error) { resp, err = b, e })
	return resp, err
}

// A removal notification fails the node only if it names the node's current incarnation.
func TestNotifyRemoved(t *testing.T) {
	initialMembers := map[metadata.NodeID]uint64{1: 10, 3: 30}
	newManager := func(id metadata.NodeID, incarnation uint64, log *[]error) *Manager {
		nodeCtx := nodectx.New(nodectx.Options{
			ID:      id,
			Runtime: actors.Goroutines{},
			Log:     slog.New(slog.DiscardHandler),
			Fatal:   func(err error) { *log = append(*log, err) },
		})
		nodeCtx.SetIdentity(&storage.Node{NodeID: id, Incarnation: incarnation, BootstrapMembers: initialMembers})
		i := metadata.NewMachine().Image()
		i.Nodes[3] = &metadata.Node{ID: 3, Incarnation: 30}
		nodeCtx.SetImage(i)
		return New(nodeCtx, Options{})
	}
	for _, c := range []struct {
		name      string
		disk      uint64 // incarnation of node 3
		wantFatal bool
	}{{"removed incarnation", 30, true}, {"new incarnation", 31, false}} {
		var ended, empty []error
		survivor, gone := newManager(1, 10, &empty), newManager(3, c.disk, &ended)
		table := rpc.NewRegistry(gone.nodeCtx)
		gone.RegisterRPCs(table)
		survivor.nodeCtx.Transport = &directTransport{registry: table}
		survivor.nodeCtx.Stop() // do not wait afterwards
		survivor.notifyRemoved(3, 30)
		if (len(ended) > 0) != c.wantFatal || c.wantFatal && !errors.Is(ended[0], errRemoved) || len(empty) > 0 {
			t.Errorf("%s: %v", c.name, ended)
		}
	}
}

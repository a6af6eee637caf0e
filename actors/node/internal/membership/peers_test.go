package membership

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/node/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/node/internal/rpc"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// linkedTo are links that only remember to whom.
type linkedTo struct {
	transport.Links
	peers []metadata.NodeID
	tried []string // addresses, in order
}

func (l *linkedTo) Up(metadata.NodeID) bool { return false }

func (l *linkedTo) SetPeer(n metadata.NodeID, a transport.Address) {
	l.tried = append(l.tried, a.Control)
	if !slices.Contains(l.peers, n) {
		l.peers = append(l.peers, n)
	}
}

func (l *linkedTo) RemovePeer(n metadata.NodeID) {
	l.peers = slices.DeleteFunc(l.peers, func(p metadata.NodeID) bool { return p == n })
}

func TestReachKeepsWhoIsNotGone(t *testing.T) {
	initialMembers := map[metadata.NodeID]transport.Address{0: {Control: "a"}, 1: {Control: "b"}, 2: {Control: "c"}}
	links := &linkedTo{peers: []metadata.NodeID{1, 2}} // as Start links them
	m := New(nodectx.New(nodectx.Options{Runtime: actors.Goroutines{}, Transport: links, Peers: initialMembers}), Options{})
	full := metadata.NewMachine().Image()
	for id, a := range initialMembers {
		full.Nodes[id] = &metadata.Node{ID: id, Control: a.Control}
	}
	full.Nodes[7] = &metadata.Node{ID: 7, Control: "h"}
	look := func(when string, i *metadata.Image, want ...metadata.NodeID) {
		t.Helper()
		m.Reach(i)
		slices.Sort(links.peers)
		if !slices.Equal(links.peers, want) {
			t.Errorf("%s: linked with %v, want %v", when, links.peers, want)
		}
	}
	look("all", full, 1, 2, 7)
	look("a disk that was given up knows nobody", metadata.NewMachine().Image(), 1, 2, 7)
	look("it was let in again", full, 1, 2, 7)
	without := metadata.NewMachine().Image()
	without.Nodes = map[metadata.NodeID]*metadata.Node{0: full.Nodes[0], 1: full.Nodes[1], 7: full.Nodes[7]}
	without.RetiredIncarnations = map[metadata.NodeID][]uint64{2: {5}}
	look("a founder was removed", without, 1, 7)
	look("it came back", full, 1, 2, 7)
}

// seeking are links on which no founder is reached. Their node stops after so many tries, or when
// it has asked in vain for long.
type seeking struct {
	linkedTo
	up    metadata.NodeID // who is
	tries int
	asked atomic.Int64 // by several at once
	stop  func()
}

func (l *seeking) Up(n metadata.NodeID) bool { return l.up != 0 && n == l.up }

func (l *seeking) SetPeer(n metadata.NodeID, a transport.Address) {
	l.linkedTo.SetPeer(n, a)
	if len(l.tried) == l.tries {
		l.stop()
	}
}

func (l *seeking) Call(context.Context, metadata.NodeID, string, []byte) ([]byte, error) {
	if l.asked.Add(1) == 100 {
		l.stop()
	}
	return nil, errors.New("nobody is there")
}

// A founder was replaced elsewhere. The others still have its old address in their configuration,
// and are restarted one after the other: they find it all the same, and one that is where the
// configuration says, too. Where another node is up by now it is not sought.
func TestAFounderIsSoughtWhereItRegistered(t *testing.T) {
	for _, c := range []struct {
		name string
		up   metadata.NodeID
		want []string
	}{
		{"another node was there once", 0, []string{"c2", "c", "c2", "c"}},
		{"another node is there", 4, []string{"c2", "c2", "c2", "c2"}},
	} {
		links := &seeking{up: c.up, tries: 5}
		initialMembers := map[metadata.NodeID]transport.Address{0: {Control: "a"}, 2: {Control: "c"}}
		nodeCtx := nodectx.New(nodectx.Options{Runtime: hurried{}, Transport: links, Peers: initialMembers})
		nodeCtx.SetIdentity(&storage.Node{Incarnation: 7})
		links.stop = nodeCtx.Stop
		first := metadata.NewMachine().Image()
		first.Nodes[2], first.Nodes[4] = &metadata.Node{ID: 2, Control: "c2"}, &metadata.Node{ID: 4, Control: "c"}
		nodeCtx.SetImage(first)
		m := New(nodeCtx, Options{Describe: nobody})
		m.Reach(first) // links the other node
		m.NoticeRemoval()
		if !slices.Equal(links.tried[1:], c.want) {
			t.Errorf("%s: it was sought at %q", c.name, links.tried[1:])
		}
	}
}

// heard are links on which a question is answered by another node.
type heard struct {
	linkedTo
	by *rpc.Registry
}

func (h *heard) Call(_ context.Context, _ metadata.NodeID, kind string, body []byte) (resp []byte, err error) {
	h.by.Dispatch(1, kind, body, func(b []byte, e error) { resp, err = b, e })
	return resp, err
}

// A node whose disk was given up hears so from whoever it sends something to. One with another disk
// by now does not take it for itself.
func TestANodeThatIsGoneIsTold(t *testing.T) {
	initialMembers := map[metadata.NodeID]uint64{1: 10, 3: 30}
	made := func(id metadata.NodeID, incarnation uint64, log *[]error) *Membership {
		nodeCtx := nodectx.New(nodectx.Options{ID: id, Runtime: actors.Goroutines{}, Log: slog.New(slog.DiscardHandler), Fatal: func(err error) { *log = append(*log, err) }})
		nodeCtx.SetIdentity(&storage.Node{NodeID: id, Incarnation: incarnation, BootstrapMembers: initialMembers})
		i := metadata.NewMachine().Image()
		i.Nodes[3] = &metadata.Node{ID: 3, Incarnation: 30}
		nodeCtx.SetImage(i)
		return New(nodeCtx, Options{})
	}
	for _, c := range []struct {
		name string
		disk uint64 // of node 3 when it hears it
		ends bool
	}{{"with the disk that is gone", 30, true}, {"with another one", 31, false}} {
		var ended, empty []error
		survivor, gone := made(1, 10, &empty), made(3, c.disk, &ended)
		table := rpc.NewRegistry(gone.here)
		gone.Answer(table)
		survivor.here.Transport = &heard{by: table}
		survivor.here.Stop() // do not wait afterwards
		survivor.tellGone(3, 30)
		if (len(ended) > 0) != c.ends || c.ends && !errors.Is(ended[0], errExpelled) || len(empty) > 0 {
			t.Errorf("%s: %v", c.name, ended)
		}
	}
}

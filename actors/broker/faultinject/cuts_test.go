package faultinject

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// wire is links that are all up, and the node above them: it notes what gets to either.
type wire struct {
	transport.Links
	above transport.Receiver
	got   []string
}

func (w *wire) note(what ...any) { w.got = append(w.got, fmt.Sprint(what...)) }

func (w *wire) Start(r transport.Receiver) error                  { w.above = r; return nil }
func (w *wire) SetPeer(metadata.NodeID, transport.Address)        {}
func (w *wire) Up(metadata.NodeID) bool                           { return true }
func (w *wire) Send(metadata.NodeID, transport.Raft)              { w.note("send") }
func (w *wire) SendAll(metadata.NodeID, []transport.Raft)         { w.note("beats") }
func (w *wire) Tell(metadata.NodeID, string, []byte)              { w.note("tell") }
func (w *wire) RequestChunks(metadata.NodeID, *raft.ChunkRequest) { w.note("request") }
func (w *wire) SendChunk(metadata.NodeID, *raft.Chunk) bool       { w.note("chunk"); return true }

func (w *wire) Read() []transport.PeerReading {
	return []transport.PeerReading{{Peer: 2, Up: true}, {Peer: 3, Up: true}}
}

func (w *wire) Call(context.Context, metadata.NodeID, string, []byte) ([]byte, error) {
	w.note("ask")
	return nil, nil
}

func (w *wire) AskAt(context.Context, string, string, []byte) ([]byte, error) {
	w.note("ask at")
	return nil, nil
}

type hearer struct {
	transport.Receiver
	wire *wire
}

func (h hearer) Linked(peer metadata.NodeID, up bool)               { h.wire.note(peer, up) }
func (h hearer) Unreachable(storage.RaftGroupID, storage.ReplicaID) { h.wire.note("dropped") }

// Nothing goes over a link that is cut, the others are as they were, and the node hears of it.
func TestCutFrom(t *testing.T) {
	f, w := &Faults{}, &wire{}
	links, err := f.World(node.Env{Transport: func(transport.Options) (transport.Links, error) { return w, nil }}).Transport(transport.Options{})
	if err == nil {
		err = links.Start(hearer{wire: w})
	}
	if err != nil {
		t.Fatal(err)
	}
	expect := func(want ...string) {
		t.Helper()
		if !slices.Equal(w.got, want) {
			t.Errorf("got %q, want %q", w.got, want)
		}
		w.got = nil
	}
	use := func(to metadata.NodeID, up bool) {
		t.Helper()
		links.SetPeer(to, transport.Address{Control: fmt.Sprint(to)})
		links.Send(to, transport.Raft{})
		links.SendAll(to, []transport.Raft{{}})
		links.Tell(to, "", nil)
		links.RequestChunks(to, nil)
		_, asked := links.Call(t.Context(), to, "", nil)
		_, askedAt := links.AskAt(t.Context(), fmt.Sprint(to), "", nil)
		if said := []bool{links.Up(to), links.Read()[to-2].Up, links.SendChunk(to, nil), asked == nil, askedAt == nil}; slices.Contains(said, !up) {
			t.Errorf("node %d: %v, want all %v", to, said, up)
		}
	}
	all := []string{"send", "beats", "tell", "request", "ask", "ask at", "chunk"}

	f.CutFrom(2)
	w.above.Linked(2, true) // its connection was made anew
	w.above.Linked(3, true)
	expect("2 false", "3 true")
	use(2, false)
	expect("dropped", "dropped")
	use(3, true)
	expect(all...)
	f.CutFrom(2, 3)
	expect("3 false")
	f.CutFrom()
	expect("2 true", "3 true")
	use(2, true)
	expect(all...)
}

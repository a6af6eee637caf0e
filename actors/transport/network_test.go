package transport

import (
	"context"
	"errors"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// probe is a receiver that hands everything to channels.
type probe struct {
	raft        chan RaftMessage
	linked      chan bool
	unreachable chan storage.ReplicaID
	told        chan string
}

func newProbe() *probe {
	return &probe{make(chan RaftMessage, 100), make(chan bool, 100), make(chan storage.ReplicaID, 100), make(chan string, 100)}
}

func (p *probe) HandleRaft(_ metadata.NodeID, messages []RaftMessage) {
	for _, m := range messages {
		p.raft <- m
	}
}

func (p *probe) HandleRPC(_ metadata.NodeID, kind string, body []byte, reply func([]byte, error)) {
	switch kind {
	case "echo":
		reply(body, nil)
	case "refuse":
		reply(nil, errors.New("not here"))
	}
}
func (p *probe) HandleNotification(_ metadata.NodeID, kind string, body []byte) {
	p.told <- kind + " " + string(body)
}
func (p *probe) HandleChunkRequest(metadata.NodeID, *raft.ChunkRequest)  { p.told <- "chunk request" }
func (p *probe) HandleChunk(_ metadata.NodeID, c *raft.Chunk)            { p.told <- string(c.Entries[0].Data) }
func (p *probe) OnPeerStateChange(_ metadata.NodeID, up bool)            { p.linked <- up }
func (p *probe) Unreachable(_ storage.RaftGroupID, to storage.ReplicaID) { p.unreachable <- to }

// receive takes a value that must come soon.
func receive[T comparable](t *testing.T, from chan T, want T) {
	t.Helper()
	select {
	case got := <-from:
		if got != want {
			t.Fatalf("got %v, want %v", got, want)
		}
	case <-time.After(5 * time.Second):
		t.Fatalf("%v did not come", want)
	}
}

func heartbeat(commit uint64) RaftMessage {
	return RaftMessage{RaftGroup: 7, Message: &raftpb.Message{Type: raftpb.MsgHeartbeat.Enum(), From: new(uint64(1)), To: new(uint64(2)), Commit: new(commit)}}
}

func TestNetwork(t *testing.T) {
	network := NewNetwork()
	a, b := network.NewTransport(1), network.NewTransport(2)
	pa, pb := newProbe(), newProbe()
	start := func(l Transport, p *probe, peer metadata.NodeID) {
		t.Helper()
		if err := l.Start(p); err != nil {
			t.Fatal(err)
		}
		l.SetPeer(peer, Address{})
	}
	start(a, pa, 2)
	a.Send(2, heartbeat(1))
	receive(t, pa.unreachable, 2)
	start(b, pb, 1)
	receive(t, pa.linked, true)
	receive(t, pb.linked, true)

	a.Notify(2, "news", []byte("of a"))
	receive(t, pb.told, "news of a")
	a.RequestChunks(2, &raft.ChunkRequest{})
	receive(t, pb.told, "chunk request")
	chunk := &raft.Chunk{Entries: []*raftpb.Entry{{Data: []byte("load of b")}}}
	if !b.SendChunk(1, chunk) || b.SendChunk(3, chunk) {
		t.Error("carried to whom it could not be, or not to whom it could")
	}
	receive(t, pa.told, "load of b")
	for n := range uint64(50) {
		a.Send(2, heartbeat(n))
	}
	for n := range uint64(50) {
		got := <-pb.raft
		if err := got.Decode(); err != nil || got.Message.GetCommit() != n || got.RaftGroup != 7 {
			t.Fatalf("got %v, want %d", got, n)
		}
	}

	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	if got, err := a.Call(ctx, 2, "echo", []byte("x")); err != nil || string(got) != "x" {
		t.Fatalf("%q, %v", got, err)
	}
	var refused *RemoteError
	if _, err := a.Call(ctx, 2, "refuse", nil); !errors.As(err, &refused) || refused.Text != "not here" {
		t.Fatal(err)
	}

	network.Cut(2, 1)
	receive(t, pa.linked, false)
	receive(t, pb.linked, false)
	if _, err := a.Call(ctx, 2, "echo", nil); err == nil {
		t.Fatal("a question went over a cut link")
	}
	network.Rejoin(1)
	receive(t, pa.linked, true)
	receive(t, pb.linked, true)

	b.Stop()
	receive(t, pa.linked, false)
	b, pb = network.NewTransport(2), newProbe()
	start(b, pb, 1)
	receive(t, pa.linked, true)
	b.Stop()
	a.Stop()
}

func TestAQuestionFailsWithItsLink(t *testing.T) {
	network, a, _, pa, _ := neighbours(t)
	a.SetPeer(2, Address{})
	receive(t, pa.linked, true)
	failed := make(chan bool)
	go func() {
		_, err := a.Call(t.Context(), 2, "nothing", nil)
		failed <- err != nil
	}()
	network.Isolate(2)
	receive(t, failed, true)
}

// What is on a long way arrives later and in order, whatever becomes of the way meanwhile.
func TestALongWay(t *testing.T) {
	const late = 20 * time.Millisecond
	network, a, b, pa, pb := neighbours(t)
	a.SetPeer(2, Address{})
	b.SetPeer(1, Address{})
	receive(t, pa.linked, true)
	network.Delay(1, 2, late)
	a.Notify(2, "first", nil)
	network.Delay(1, 2, late/2)
	a.Notify(2, "second", nil)
	network.Delay(1, 2, 0)
	a.Notify(2, "third", nil)
	for _, want := range []string{"first ", "second ", "third "} {
		receive(t, pb.told, want)
	}
	a.Notify(2, "fourth", nil)
	receive(t, pb.told, "fourth ")
	network.Delay(1, 2, late)
	from := time.Now()
	a.Notify(2, "fifth", nil)
	receive(t, pb.told, "fifth ")
	if took := time.Since(from); took < late {
		t.Errorf("it took %s, want %s at least", took, late)
	}
}

// neighbours starts two nodes in a network of their own, which end with the test.
func neighbours(t *testing.T) (network *Network, a, b Transport, pa, pb *probe) {
	t.Helper()
	network = NewNetwork()
	a, b, pa, pb = network.NewTransport(1), network.NewTransport(2), newProbe(), newProbe()
	for _, err := range []error{a.Start(pa), b.Start(pb)} {
		if err != nil {
			t.Fatal(err)
		}
	}
	t.Cleanup(a.Stop)
	t.Cleanup(b.Stop)
	return network, a, b, pa, pb
}

// A cut between two nodes that were both down outlasted the Rejoin of either.
func TestRejoinEndsCutsToNodesThatAreDown(t *testing.T) {
	network := NewNetwork()
	network.Cut(1, 2)
	network.Cut(2, 1)
	network.Rejoin(1)
	a, b, heard := network.NewTransport(1), network.NewTransport(2), newProbe()
	if err := errors.Join(a.Start(heard), b.Start(newProbe())); err != nil {
		t.Fatal(err)
	}
	defer a.Stop()
	defer b.Stop()
	a.SetPeer(2, Address{})
	receive(t, heard.linked, true)
}

package transport

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// channelReceiver is a Receiver that forwards events to channels.
type channelReceiver struct {
	raft          chan RaftMessage
	peerStates    chan bool
	unreachable   chan storage.ReplicaID
	notifications chan string
}

func newChannelReceiver() *channelReceiver {
	return &channelReceiver{
		make(chan RaftMessage, 100), make(chan bool, 100), make(chan storage.ReplicaID, 100), make(chan string, 100),
	}
}

func (r *channelReceiver) HandleRaft(_ metadata.NodeID, messages []RaftMessage) {
	for _, m := range messages {
		r.raft <- m
	}
}

func (r *channelReceiver) HandleRPC(_ metadata.NodeID, kind string, body []byte, reply func([]byte, error)) {
	switch kind {
	case "echo":
		reply(body, nil)
	case "refuse":
		reply(nil, errors.New("not here"))
	}
}
func (r *channelReceiver) HandleNotification(_ metadata.NodeID, kind string, body []byte) {
	r.notifications <- kind + " " + string(body)
}
func (r *channelReceiver) HandleChunkRequest(metadata.NodeID, *raft.ChunkRequest) {
	r.notifications <- "chunk request"
}
func (r *channelReceiver) HandleChunk(_ metadata.NodeID, c *raft.Chunk) {
	r.notifications <- string(c.Entries[0].Data)
}
func (r *channelReceiver) OnPeerStateChange(_ metadata.NodeID, up bool) { r.peerStates <- up }
func (r *channelReceiver) Unreachable(_ storage.RaftGroupID, to storage.ReplicaID) {
	r.unreachable <- to
}

// expectValue requires want to be the next value received.
func expectValue[T comparable](t *testing.T, from chan T, want T) {
	t.Helper()
	if got := polltest.Receive(t, fmt.Sprint("waiting for ", want), from); got != want {
		t.Fatalf("got %v, want %v", got, want)
	}
}

func heartbeat(commit uint64) RaftMessage {
	return RaftMessage{
		RaftGroup: 7,
		Message: &raftpb.Message{
			Type:   raftpb.MsgHeartbeat.Enum(),
			From:   new(uint64(1)),
			To:     new(uint64(2)),
			Commit: new(commit),
		},
	}
}

func TestNetwork(t *testing.T) {
	network := NewNetwork()
	a, b := network.NewTransport(1, nil), network.NewTransport(2, nil)
	pa, pb := newChannelReceiver(), newChannelReceiver()
	start := func(l Transport, p *channelReceiver, peer metadata.NodeID) {
		t.Helper()
		if err := l.Start(p); err != nil {
			t.Fatal(err)
		}
		l.SetPeer(peer, Address{})
	}
	start(a, pa, 2)
	a.Send(2, heartbeat(1))
	expectValue(t, pa.unreachable, 2)
	start(b, pb, 1)
	expectValue(t, pa.peerStates, true)
	expectValue(t, pb.peerStates, true)

	a.Notify(2, "news", []byte("of a"))
	expectValue(t, pb.notifications, "news of a")
	a.RequestChunks(2, &raft.ChunkRequest{})
	expectValue(t, pb.notifications, "chunk request")
	chunk := &raft.Chunk{Entries: []*raftpb.Entry{{Data: []byte("load of b")}}}
	if !b.SendChunk(1, chunk) || b.SendChunk(3, chunk) {
		t.Error("SendChunk must succeed only for the connected peer")
	}
	expectValue(t, pa.notifications, "load of b")
	for n := range uint64(50) {
		a.Send(2, heartbeat(n))
	}
	for n := range uint64(50) {
		got := <-pb.raft
		if err := got.Decode(); err != nil || got.Message.GetCommit() != n || got.RaftGroup != 7 {
			t.Fatalf("got %v, want %d", got, n)
		}
	}

	ctx := polltest.Context(t)
	if got, err := a.Call(ctx, 2, "echo", []byte("x")); err != nil || string(got) != "x" {
		t.Fatalf("%q, %v", got, err)
	}
	var remoteErr *RemoteError
	if _, err := a.Call(ctx, 2, "refuse", nil); !errors.As(err, &remoteErr) || remoteErr.Text != "not here" {
		t.Fatal(err)
	}

	network.Cut(2, 1)
	expectValue(t, pa.peerStates, false)
	expectValue(t, pb.peerStates, false)
	if _, err := a.Call(ctx, 2, "echo", nil); err == nil {
		t.Fatal("RPC succeeded across a network partition")
	}
	network.Rejoin(1)
	expectValue(t, pa.peerStates, true)
	expectValue(t, pb.peerStates, true)

	b.Stop()
	expectValue(t, pa.peerStates, false)
	b, pb = network.NewTransport(2, nil), newChannelReceiver()
	start(b, pb, 1)
	expectValue(t, pa.peerStates, true)
	b.Stop()
	a.Stop()
}

func TestCallFailsOnDisconnect(t *testing.T) {
	network, a, _, pa, _ := newMemoryPair(t)
	a.SetPeer(2, Address{})
	expectValue(t, pa.peerStates, true)
	failed := make(chan bool)
	go func() {
		_, err := a.Call(t.Context(), 2, "nothing", nil)
		failed <- err != nil
	}()
	network.Isolate(2)
	expectValue(t, failed, true)
}

// Delayed messages stay in order when the delay changes.
func TestNetworkDelayPreservesOrder(t *testing.T) {
	const late = 20 * time.Millisecond
	network, a, b, pa, pb := newMemoryPair(t)
	a.SetPeer(2, Address{})
	b.SetPeer(1, Address{})
	expectValue(t, pa.peerStates, true)
	network.Delay(1, 2, late)
	a.Notify(2, "first", nil)
	network.Delay(1, 2, late/2)
	a.Notify(2, "second", nil)
	network.Delay(1, 2, 0)
	a.Notify(2, "third", nil)
	for _, want := range []string{"first ", "second ", "third "} {
		expectValue(t, pb.notifications, want)
	}
	a.Notify(2, "fourth", nil)
	expectValue(t, pb.notifications, "fourth ")
	network.Delay(1, 2, late)
	from := time.Now()
	a.Notify(2, "fifth", nil)
	expectValue(t, pb.notifications, "fifth ")
	if elapsed := time.Since(from); elapsed < late {
		t.Errorf("it took %s, want %s at least", elapsed, late)
	}
}

// newMemoryPair starts two in-memory transports and stops them when the test ends.
func newMemoryPair(t *testing.T) (network *Network, a, b Transport, pa, pb *channelReceiver) {
	t.Helper()
	network = NewNetwork()
	a, b = network.NewTransport(1, nil), network.NewTransport(2, nil)
	pa, pb = newChannelReceiver(), newChannelReceiver()
	for _, err := range []error{a.Start(pa), b.Start(pb)} {
		if err != nil {
			t.Fatal(err)
		}
	}
	t.Cleanup(a.Stop)
	t.Cleanup(b.Stop)
	return network, a, b, pa, pb
}

// Regression test: Rejoin did not remove cuts between stopped nodes.
func TestRejoinEndsCutsToNodesThatAreDown(t *testing.T) {
	network := NewNetwork()
	network.Cut(1, 2)
	network.Cut(2, 1)
	network.Rejoin(1)
	a, b, receiver := network.NewTransport(1, nil), network.NewTransport(2, nil), newChannelReceiver()
	if err := errors.Join(a.Start(receiver), b.Start(newChannelReceiver())); err != nil {
		t.Fatal(err)
	}
	defer a.Stop()
	defer b.Stop()
	a.SetPeer(2, Address{})
	expectValue(t, receiver.peerStates, true)
}

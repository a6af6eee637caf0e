package membership

import (
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// The queue enforces its per-peer and total limits, and releases memory on removal.
func TestUnverifiedQueueLimits(t *testing.T) {
	var w unverifiedQueue
	for i := range maxQueuedRPCsPerPeer + 10 {
		if in := w.add(7, queuedRPC{body: make([]byte, 10)}); in != (i < maxQueuedRPCsPerPeer) {
			t.Fatalf("RPC %d: unexpected add = %v", i, in)
		}
	}
	if w.add(8, queuedRPC{body: make([]byte, maxQueuedRPCBytes)}) {
		t.Error("queue accepted an RPC beyond its byte limit")
	}
	if !w.add(8, queuedRPC{body: make([]byte, 100)}) {
		t.Error("one peer's RPCs blocked another peer")
	}
	if n := len(w.removePeer(7)); n != maxQueuedRPCsPerPeer || w.bytes != 100 {
		t.Errorf("removed %d RPCs, %d bytes remain; want all of the peer's RPCs and 100 bytes", n, w.bytes)
	}
	if w.removePeer(8); w.bytes != 0 || len(w.byPeer) != 0 {
		t.Errorf("empty queue holds %d bytes", w.bytes)
	}
}

// Queued RPCs expire, because a foreign node may stay connected indefinitely.
func TestUnverifiedQueueExpiry(t *testing.T) {
	var w unverifiedQueue
	start := time.Unix(1000, 0)
	for i, from := range []metadata.NodeID{7, 8, 7} {
		w.add(from, queuedRPC{body: make([]byte, 10), queuedAt: start.Add(time.Duration(i) * time.Second)})
	}
	if old := w.removeOlderThan(start.Add(2 * time.Second)); len(old) != 2 || w.bytes != 10 || len(w.byPeer) != 1 {
		t.Errorf("got %d expired, %d bytes from %d peers remaining; want 2, 10, 1", len(old), w.bytes, len(w.byPeer))
	}
	if old := w.removeOlderThan(start.Add(time.Hour)); len(old) != 1 || w.bytes != 0 || len(w.byPeer) != 0 {
		t.Errorf("got %d expired, %d bytes from %d peers remaining; want 1, 0, 0", len(old), w.bytes, len(w.byPeer))
	}
}

// RPCs received during verification are dispatched afterwards in arrival order.
func TestQueuedRPCsDispatchedInOrder(t *testing.T) {
	nodeCtx := nodectx.New(nodectx.Options{ID: 1, Runtime: actors.Goroutines{}, Log: slog.New(slog.DiscardHandler)})
	nodeCtx.SetIdentity(&storage.Node{NodeID: 1}) // without initial members, no peer is verified
	table, received := rpc.NewRegistry(nodeCtx), []int(nil)
	method := rpc.Method[int, rpc.Empty]{Name: "record"}
	method.Handle(table, func(_ metadata.NodeID, n int) (rpc.Empty, error) {
		received = append(received, n)
		return rpc.Empty{}, nil
	})
	m, replies := New(nodeCtx, Options{}), 0
	m.RegisterRPCs(table)
	body := make([]byte, 1) // the buffer is used again
	call := func(digit byte) {
		body[0] = digit
		m.HandleRPC(7, method.Name, body, func([]byte, error) { replies++ })
	}
	call('1')
	call('2')
	m.verified.Set(7, true)
	if m.dispatchQueuedRPCs(7); replies != 2 || !slices.Equal(received, []int{1, 2}) {
		t.Errorf("got requests %v and %d replies, want [1 2] and 2", received, replies)
	}
	if call('3'); replies != 3 || len(received) != 3 {
		t.Errorf("RPC from a verified peer was not dispatched immediately")
	}
}

package membership

import (
	"log/slog"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/internal/rpc"
	"github.com/troupe-mq/troupe/actors/node/internal/leadership"
	"github.com/troupe-mq/troupe/actors/node/internal/logmgr"
	"github.com/troupe-mq/troupe/actors/node/internal/replicamgr"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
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
	space := logmgr.NewSpaceMonitor(nodeCtx, logmgr.SpaceOptions{
		Store: memory.New(), Writer: fixedBacklog(0),
	})
	leaders, table := leadership.New(nodeCtx, &replicamgr.Replicas{}, space), rpc.NewRegistry(nodeCtx)
	leaders.RegisterRPCs(table)
	space.RegisterRPCs(table)
	m, order := New(nodeCtx, Options{}), []int(nil)
	m.RegisterRPCs(table)
	body := []byte("stopping")
	m.HandleRPC(7, "stopping", body, func([]byte, error) { order = append(order, 1) })
	copy(body, "eligible") // the buffer is used again
	m.HandleRPC(7, "disk-space", []byte{0}, func([]byte, error) { order = append(order, 2) })
	m.verified.Set(7, true)
	if m.dispatchQueuedRPCs(7); len(order) != 2 || order[0] != 1 || !leaders.IsIneligible(7) {
		t.Errorf("got order %v, ineligible %v; want [1 2], true", order, leaders.IsIneligible(7))
	}
	m.HandleRPC(7, "stopping", []byte("eligible"), func([]byte, error) { order = append(order, 3) })
	if len(order) != 3 || leaders.IsIneligible(7) {
		t.Errorf("RPC from a verified peer was not dispatched immediately")
	}
}

type fixedBacklog int64

func (b fixedBacklog) UnwrittenBytes() int64 { return int64(b) }

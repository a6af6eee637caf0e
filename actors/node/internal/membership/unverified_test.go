package membership

import (
	"log/slog"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/node/internal/leadership"
	"github.com/troupe-mq/troupe/actors/node/internal/logmgr"
	"github.com/troupe-mq/troupe/actors/node/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/node/internal/replicamgr"
	"github.com/troupe-mq/troupe/actors/node/internal/rpc"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
)

// The room is bounded, for a node and for all, and empty again when everybody has left.
func TestTheWaitingRoomIsBounded(t *testing.T) {
	var w waitingRoom
	for i := range mostWaiting + 10 {
		if in := w.add(7, asked{body: make([]byte, 10)}); in != (i < mostWaiting) {
			t.Fatalf("question %d is taken in: %v", i, in)
		}
	}
	if w.add(8, asked{body: make([]byte, mostWaitingBytes)}) {
		t.Error("more bytes than there is room for are taken in")
	}
	if !w.add(8, asked{body: make([]byte, 100)}) {
		t.Error("one node's questions keep another's out")
	}
	if n := len(w.leave(7)); n != mostWaiting || w.bytes != 100 {
		t.Errorf("%d leave, %d bytes stay", n, w.bytes)
	}
	if w.leave(8); w.bytes != 0 || len(w.of) != 0 {
		t.Errorf("an empty room holds %d bytes", w.bytes)
	}
}

// A foreign node may stay linked for ever: what it asks does not wait for ever with it.
func TestWhatWaitsTooLongFails(t *testing.T) {
	var w waitingRoom
	start := time.Unix(1000, 0)
	for i, from := range []metadata.NodeID{7, 8, 7} {
		w.add(from, asked{body: make([]byte, 10), since: start.Add(time.Duration(i) * time.Second)})
	}
	if old := w.stale(start.Add(2 * time.Second)); len(old) != 2 || w.bytes != 10 || len(w.of) != 1 {
		t.Errorf("%d fail, %d bytes of %d nodes stay", len(old), w.bytes, len(w.of))
	}
	if old := w.stale(start.Add(time.Hour)); len(old) != 1 || w.bytes != 0 || len(w.of) != 0 {
		t.Errorf("%d fail, %d bytes of %d nodes stay", len(old), w.bytes, len(w.of))
	}
}

// What a node asked while it was being verified is answered afterwards, in its order.
func TestWhatWaitedIsAnsweredInOrder(t *testing.T) {
	nodeCtx := nodectx.New(nodectx.Options{ID: 1, Runtime: actors.Goroutines{}, Log: slog.New(slog.DiscardHandler)})
	nodeCtx.SetIdentity(&storage.Node{NodeID: 1}) // no founder: it verifies nobody
	space := logmgr.NewSpaceMonitor(nodeCtx, logmgr.SpaceOptions{Store: memory.New(), Unwritten: func() int64 { return 0 }})
	leaders, table := leadership.New(nodeCtx, &replicamgr.Replicas{}, space), rpc.NewRegistry(nodeCtx)
	leaders.RegisterRPCs(table)
	space.RegisterRPCs(table)
	m, order := New(nodeCtx, Options{}), []int(nil)
	m.Answer(table)
	body := []byte{1}
	m.Ask(7, "rest", body, func([]byte, error) { order = append(order, 1) })
	body[0] = 0 // the buffer is used again
	m.Ask(7, "space", []byte{0}, func([]byte, error) { order = append(order, 2) })
	m.verified.Set(7, true)
	if m.answerWaiting(7); len(order) != 2 || order[0] != 1 || !leaders.IsIneligible(7) {
		t.Errorf("answered in the order %v, resting: %v", order, leaders.IsIneligible(7))
	}
	m.Ask(7, "rest", []byte{0}, func([]byte, error) { order = append(order, 3) })
	if len(order) != 3 || leaders.IsIneligible(7) {
		t.Errorf("a verified node waits")
	}
}

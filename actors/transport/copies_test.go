package transport

import (
	"log/slog"
	"sync/atomic"
	"testing"

	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// equalCounts accepts the peers that have its count.
type equalCounts struct {
	count      atomic.Uint64
	rejections atomic.Int64
}

func (f *equalCounts) Restores() uint64 { return f.count.Load() }

func (f *equalCounts) IsSameCopy(_ metadata.NodeID, _ string, restores uint64) bool {
	if restores != f.count.Load() {
		f.rejections.Add(1)
		return false
	}
	return true
}

func TestPeerOfOtherCopyStaysDown(t *testing.T) {
	start := func(id metadata.NodeID, filter CopyFilter) *GRPCTransport {
		r, err := New(Options{
			Self: id, Listen: Address{"127.0.0.1:0", "127.0.0.1:0"}, Logger: slog.New(slog.DiscardHandler),
			Copies: filter,
		})
		if err != nil {
			t.Fatal(err)
		}
		if err := r.Start(&snapshotNode{transport: r}); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(r.Stop)
		return r
	}

	var marked, unmarked equalCounts
	marked.count.Store(1)
	dialer := start(1, &marked)
	_, address := start(2, &unmarked).Addresses()
	dialer.SetPeer(2, address)

	polltest.Until(t, "two pongs are rejected", func() bool { return marked.rejections.Load() >= 2 })
	if dialer.Up(2) {
		t.Fatal("the connection to another copy is up")
	}

	unmarked.count.Store(1)
	polltest.Until(t, "the connection comes up with equal counts", func() bool { return dialer.Up(2) })
}

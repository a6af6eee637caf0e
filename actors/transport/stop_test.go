package transport

import (
	"log/slog"
	"net"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// nopReceiver discards all messages.
type nopReceiver struct{}

func (nopReceiver) HandleRaft(metadata.NodeID, []RaftMessage) {}
func (nopReceiver) HandleRPC(_ metadata.NodeID, _ string, _ []byte, reply func([]byte, error)) {
	reply(nil, nil)
}
func (nopReceiver) HandleNotification(metadata.NodeID, string, []byte)     {}
func (nopReceiver) HandleChunkRequest(metadata.NodeID, *raft.ChunkRequest) {}
func (nopReceiver) HandleChunk(metadata.NodeID, *raft.Chunk)               {}
func (nopReceiver) OnPeerStateChange(metadata.NodeID, bool)                {}
func (nopReceiver) Unreachable(storage.RaftGroupID, storage.ReplicaID)     {}

// Stop closes outgoing, incoming and pending connections.
func TestStopEndsConnections(t *testing.T) {
	running := goleak.IgnoreCurrent()
	gone, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	absent := Address{gone.Addr().String(), gone.Addr().String()}
	gone.Close()
	var both [2]*GRPCTransport
	for i := range both {
		r, err := New(Options{
			Self:   metadata.NodeID(i),
			Listen: Address{"127.0.0.1:0", "127.0.0.1:0"},
			Logger: slog.New(slog.DiscardHandler),
		})
		if err != nil {
			t.Fatal(err)
		}
		if err := r.Start(nopReceiver{}); err != nil {
			t.Fatal(err)
		}
		r.SetPeer(7, absent)
		both[i] = r
	}
	for i, r := range both {
		_, at := both[1-i].Addresses()
		r.SetPeer(metadata.NodeID(1-i), at)
	}
	polltest.Until(t, "the nodes connect", func() bool { return both[0].Up(1) && both[1].Up(0) })
	for _, r := range both {
		r.Stop()
	}
	err = goleak.Find(running)
	for deadline := polltest.LeakDeadline(); err != nil && time.Now().Before(deadline); {
		err = goleak.Find(running)
	}
	if err != nil {
		t.Error(err)
	}
}

// If one listener fails to bind, Stop releases the other.
func TestFailedStartReleasesResources(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	running := goleak.IgnoreCurrent()
	r, err := New(Options{
		Self:   1,
		Listen: Address{"127.0.0.1:0", taken.Addr().String()},
		Logger: slog.New(slog.DiscardHandler),
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := r.Start(nopReceiver{}); err == nil {
		t.Error("Start succeeded on a port in use")
	}
	r.Stop()
	if err := goleak.Find(running); err != nil {
		t.Error(err)
	}
}

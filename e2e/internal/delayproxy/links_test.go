package delayproxy

import (
	"log/slog"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// TestLinksBringAWindowAtOnce: what the link to a peer may have under way arrives in one trip,
// however long that takes. If something below the links let less through until it hears that it has
// arrived, a distance would bound what nodes exchange.
func TestLinksBringAWindowAtOnce(t *testing.T) {
	const (
		delay   = 250 * time.Millisecond
		entries = 56 // of a MiB; a window is 64
	)
	arrived := make(chan int, entries)
	links := far(t, delay, receiver{arrived: arrived})
	m := transport.RaftMessage{RaftGroup: 7, Message: &raftpb.Message{
		Type: raftpb.MsgApp.Enum(), From: new(uint64(1)), To: new(uint64(2)), Term: new(uint64(3)), LogTerm: new(uint64(3)), Index: new(uint64(9)), Commit: new(uint64(9)),
		Entries: []*raftpb.Entry{{Term: new(uint64(3)), Index: new(uint64(10)), Data: make([]byte, 1<<20)}},
	}}
	send := func(n int) time.Duration {
		begin := time.Now()
		for range n {
			links.Send(2, m)
		}
		for got := 0; got < n; {
			select {
			case k := <-arrived:
				got += k
			case <-time.After(30 * time.Second):
				t.Fatalf("%d of %d messages arrived", got, n)
			}
		}
		return time.Since(begin)
	}
	send(1) // connects
	took := send(entries)
	t.Logf("%d MiB in %v", entries, took)
	if trips := took / (2 * delay); trips >= 4 {
		t.Errorf("%d MiB took %v, which is %d round trips: less is under way than may be", entries, took, trips)
	}
}

// far links two nodes, whose messages take so long each way, and returns the first one's links.
func far(t *testing.T, delay time.Duration, second transport.Receiver) transport.Transport {
	t.Helper()
	var nodes []*transport.GRPCTransport
	var ways []transport.Address
	for id, r := range []transport.Receiver{receiver{}, second} {
		local := transport.Address{Control: "127.0.0.1:0", Bulk: "127.0.0.1:0"}
		node, err := transport.New(transport.Options{Self: metadata.NodeID(id + 1), Incarnation: 1, Listen: local, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		if err := node.Start(r); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(node.Stop)
		listens, _ := node.Addresses()
		nodes, ways = append(nodes, node), append(ways, transport.Address{Control: way(t, listens.Control, delay), Bulk: way(t, listens.Bulk, delay)})
	}
	nodes[0].SetPeer(2, ways[1])
	nodes[1].SetPeer(1, ways[0])
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for late := time.After(30 * time.Second); !nodes[0].Up(2) || !nodes[1].Up(1); {
		select {
		case <-tick.C:
		case <-late:
			t.Fatal("the nodes are not linked")
		}
	}
	return nodes[0]
}

// way is a relay to an address until the test ends.
func way(t *testing.T, to string, delay time.Duration) string {
	t.Helper()
	r, err := Listen("127.0.0.1:0", to, delay)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Close)
	return r.Addr()
}

// receiver counts raft messages.
type receiver struct{ arrived chan<- int }

func (r receiver) HandleRaft(_ metadata.NodeID, messages []transport.RaftMessage) {
	r.arrived <- len(messages)
}
func (receiver) HandleRPC(_ metadata.NodeID, _ string, _ []byte, reply func([]byte, error)) {
	reply(nil, nil)
}
func (receiver) HandleNotification(metadata.NodeID, string, []byte)      {}
func (receiver) HandleChunkRequest(metadata.NodeID, *raft.ChunkRequest)  {}
func (receiver) HandleChunk(metadata.NodeID, *raft.Chunk)                {}
func (receiver) OnPeerStateChange(metadata.NodeID, bool)                 {}
func (receiver) Unreachable(s storage.RaftGroupID, to storage.ReplicaID) {}

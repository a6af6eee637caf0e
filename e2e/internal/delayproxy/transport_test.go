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

// A peer connection must deliver its full send window without waiting for acknowledgements. A
// smaller flow control window in a lower layer would let latency limit replication throughput.
func TestTransportSendsFullWindowWithoutWaiting(t *testing.T) {
	const (
		delay   = 250 * time.Millisecond
		entries = 56 // 1 MiB each; the window is 64 MiB
	)
	arrived := make(chan int, entries)
	sender := connectWithDelay(t, delay, receiver{arrived: arrived})
	m := transport.RaftMessage{RaftGroup: 7, Message: &raftpb.Message{
		Type:    raftpb.MsgApp.Enum(),
		From:    new(uint64(1)),
		To:      new(uint64(2)),
		Term:    new(uint64(3)),
		LogTerm: new(uint64(3)),
		Index:   new(uint64(9)),
		Commit:  new(uint64(9)),
		Entries: []*raftpb.Entry{{Term: new(uint64(3)), Index: new(uint64(10)), Data: make([]byte, 1<<20)}},
	}}
	send := func(n int) time.Duration {
		begin := time.Now()
		for range n {
			sender.Send(2, m)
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
	elapsed := send(entries)
	t.Logf("%d MiB in %v", entries, elapsed)
	if trips := elapsed / (2 * delay); trips >= 4 {
		t.Errorf("sending %d MiB took %v (%d round trips), want fewer than 4 round trips", entries, elapsed, trips)
	}
}

// connectWithDelay connects two transports with the given one-way delay and returns the first.
func connectWithDelay(t *testing.T, delay time.Duration, second transport.Receiver) transport.Transport {
	t.Helper()
	var nodes []*transport.GRPCTransport
	var addrs []transport.Address
	for id, r := range []transport.Receiver{receiver{}, second} {
		local := transport.Address{Control: "127.0.0.1:0", Bulk: "127.0.0.1:0"}
		node, err := transport.New(transport.Options{
			Self:        metadata.NodeID(id + 1),
			Incarnation: 1,
			Listen:      local,
			Logger:      slog.New(slog.DiscardHandler),
		})
		if err != nil {
			t.Fatal(err)
		}
		if err := node.Start(r); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(node.Stop)
		listens, _ := node.Addresses()
		nodes, addrs = append(nodes, node), append(addrs, transport.Address{
			Control: startRelay(t, listens.Control, delay),
			Bulk:    startRelay(t, listens.Bulk, delay),
		})
	}
	nodes[0].SetPeer(2, addrs[1])
	nodes[1].SetPeer(1, addrs[0])
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for timeout := time.After(30 * time.Second); !nodes[0].Up(2) || !nodes[1].Up(1); {
		select {
		case <-tick.C:
		case <-timeout:
			t.Fatal("timed out waiting for the peer connection")
		}
	}
	return nodes[0]
}

// startRelay runs a relay for the duration of the test and returns its address.
func startRelay(t *testing.T, to string, delay time.Duration) string {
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

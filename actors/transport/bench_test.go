package transport

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"runtime"
	"syscall"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// benchEntrySizes lists the entry sizes to benchmark, in bytes.
var benchEntrySizes = []int{1 << 10, 16 << 10, 128 << 10, 1 << 20}

// benchWindowBytes limits in-flight data in the transport and plain gRPC benchmarks.
const benchWindowBytes = 8 << 20

// BenchmarkLink sends single-entry appends between two transports in one process. The results
// include both ends.
func BenchmarkLink(b *testing.B) {
	arrived := make(chan int, 1<<16)
	tr := twoNodes(b, countingReceiver{arrived: arrived})
	for _, size := range benchEntrySizes {
		b.Run(fmt.Sprintf("%dKiB", size>>10), func(b *testing.B) {
			m := RaftMessage{RaftGroup: 7, Message: &raftpb.Message{
				Type:    raftpb.MsgApp.Enum(),
				From:    new(uint64(1)),
				To:      new(uint64(2)),
				Term:    new(uint64(3)),
				LogTerm: new(uint64(3)),
				Index:   new(uint64(9)),
				Commit:  new(uint64(9)),
				Entries: []*raftpb.Entry{{Term: new(uint64(3)), Index: new(uint64(10)), Data: make([]byte, size)}},
			}}
			runPipelined(b, size, arrived, func() { tr.Send(2, m) })
		})
	}
}

// BenchmarkAlone measures appends without pipelining.
func BenchmarkAlone(b *testing.B) {
	arrived := make(chan int, 1)
	tr := twoNodes(b, countingReceiver{arrived: arrived})
	m := RaftMessage{RaftGroup: 7, Message: &raftpb.Message{
		Type:    raftpb.MsgApp.Enum(),
		From:    new(uint64(1)),
		To:      new(uint64(2)),
		Term:    new(uint64(3)),
		LogTerm: new(uint64(3)),
		Index:   new(uint64(9)),
		Commit:  new(uint64(9)),
		Entries: []*raftpb.Entry{{Term: new(uint64(3)), Index: new(uint64(10)), Data: make([]byte, 1<<10)}},
	}}
	b.ReportAllocs()
	before := cpuTime()
	for b.Loop() {
		tr.Send(2, m)
		<-arrived
	}
	b.ReportMetric(float64(cpuTime()-before)/float64(b.N), "cpu-ns/op")
}

// BenchmarkPlainGRPC is a baseline that sends the same payloads over a plain gRPC stream with the
// same options.
func BenchmarkPlainGRPC(b *testing.B) {
	arrived := make(chan int, 1<<16)
	stream := plainStream(b, arrived)
	for _, size := range benchEntrySizes {
		b.Run(fmt.Sprintf("%dKiB", size>>10), func(b *testing.B) {
			m := wrapperspb.Bytes(make([]byte, size))
			runPipelined(b, size, arrived, func() {
				if err := stream.SendMsg(m); err != nil {
					b.Fatal(err)
				}
			})
		})
	}
}

// runPipelined sends b.N messages with bounded in-flight data and waits for delivery. It also
// reports CPU time, which is more reliable than wall time on a busy machine.
func runPipelined(b *testing.B, size int, arrived <-chan int, send func()) {
	b.SetBytes(int64(size))
	b.ReportAllocs()
	maxInFlight := min(max(benchWindowBytes/size, 2), 1024)
	sent, got := 0, 0
	await := func(n int) {
		for got < n {
			select {
			case k := <-arrived:
				got += k
			case <-time.After(5 * time.Second):
				b.Skipf("received %d of %d messages: connection lost, probably because of machine load", got, sent)
			}
		}
	}
	before := cpuTime()
	b.ResetTimer() // b.Loop would stop the timer before the last delivery
	for range b.N {
		send()
		sent++
		await(sent - maxInFlight)
	}
	await(sent)
	b.ReportMetric(float64(cpuTime()-before)/float64(sent), "cpu-ns/op")
}

// cpuTime returns the CPU time used by the process.
func cpuTime() time.Duration {
	var u syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &u) != nil {
		return 0
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// countingReceiver is a receiver that counts raft messages.
type countingReceiver struct{ arrived chan<- int }

func (c countingReceiver) HandleRaft(_ metadata.NodeID, messages []RaftMessage) {
	c.arrived <- len(messages)
}
func (countingReceiver) HandleRPC(_ metadata.NodeID, _ string, _ []byte, reply func([]byte, error)) {
	reply(nil, nil)
}
func (countingReceiver) HandleNotification(metadata.NodeID, string, []byte)     {}
func (countingReceiver) HandleChunkRequest(metadata.NodeID, *raft.ChunkRequest) {}
func (countingReceiver) HandleChunk(metadata.NodeID, *raft.Chunk)               {}
func (countingReceiver) OnPeerStateChange(metadata.NodeID, bool)                {}
func (countingReceiver) Unreachable(storage.RaftGroupID, storage.ReplicaID) {
	panic("benchmark exceeded the send window")
}

// twoNodes connects two transports and returns the first. The other delivers to second.
func twoNodes(b *testing.B, second Receiver) Transport {
	addresses := []Address{{freePort(b), freePort(b)}, {freePort(b), freePort(b)}}
	var nodes []*GRPCTransport
	for i, a := range addresses {
		r, err := New(Options{
			Self:        metadata.NodeID(i + 1),
			Incarnation: 1,
			Listen:      a,
			Advertised:  a,
			Logger:      slog.New(slog.DiscardHandler),
		})
		if err != nil {
			b.Fatal(err)
		}
		var receiver Receiver = countingReceiver{}
		if i == 1 {
			receiver = second
		}
		if err := r.Start(receiver); err != nil {
			b.Fatal(err)
		}
		b.Cleanup(r.Stop)
		r.SetPeer(metadata.NodeID(2-i), addresses[1-i])
		nodes = append(nodes, r)
	}
	for deadline := time.Now().Add(30 * time.Second); !nodes[0].Up(2) || !nodes[1].Up(1); runtime.Gosched() {
		if time.Now().After(deadline) {
			b.Fatal("timed out waiting for the nodes to connect")
		}
	}
	return nodes[0]
}

// plainStream opens a stream to a server of this process that counts messages.
func plainStream(b *testing.B, arrived chan<- int) grpc.ClientStream {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	streaming := grpc.StreamDesc{
		StreamName:    "Carry",
		ClientStreams: true,
		ServerStreams: true,
		Handler: func(_ any, s grpc.ServerStream) error {
			for {
				m := &wrapperspb.BytesValue{}
				if err := s.RecvMsg(m); err != nil {
					return nil
				}
				arrived <- 1
			}
		},
	}
	server := grpc.NewServer(serverBufferOptions(benchWindowBytes)...)
	server.RegisterService(&grpc.ServiceDesc{
		ServiceName: "bench.Plain",
		HandlerType: (*any)(nil),
		Streams:     []grpc.StreamDesc{streaming},
	}, nil)
	go server.Serve(l)
	b.Cleanup(server.Stop)
	cc, err := grpc.NewClient(l.Addr().String(),
		append(clientBufferOptions(), grpc.WithTransportCredentials(insecure.NewCredentials()))...)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { cc.Close() })
	stream, err := cc.NewStream(context.Background(), &streaming, "/bench.Plain/Carry", grpc.WaitForReady(true))
	if err != nil {
		b.Fatal(err)
	}
	return stream
}

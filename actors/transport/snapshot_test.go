package transport

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/remote"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/protobuf/proto"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/transport/snapshotpb"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// snapshotNode is an in-process node that records the snapshot messages it receives.
type snapshotNode struct {
	nopReceiver
	transport *GRPCTransport
	received  chan string
	paused    sync.Mutex  // Holding it blocks chunk delivery.
	busy      atomic.Bool // see Options.IsBusy
}

func (n *snapshotNode) HandleRaft(from metadata.NodeID, messages []RaftMessage) {
	for _, m := range messages {
		n.received <- fmt.Sprintf("offer %d from %d: %s", m.RaftGroup, from, m.Message.GetSnapshot().GetData())
	}
}

func (n *snapshotNode) HandleChunkRequest(from metadata.NodeID, p *raft.ChunkRequest) {
	n.received <- fmt.Sprintf("request %d from %d", p.Seq, from)
}

func (n *snapshotNode) HandleChunk(from metadata.NodeID, c *raft.Chunk) {
	n.paused.Lock()
	defer n.paused.Unlock()
	n.received <- fmt.Sprintf("chunk %d from %d", c.Seq, from)
}

func (n *snapshotNode) expect(t *testing.T, want string) {
	t.Helper()
	select {
	case got := <-n.received:
		if got != want {
			t.Fatalf("received %q, want %q", got, want)
		}
	case <-time.After(polltest.HangTimeout):
		t.Fatalf("timed out waiting for %q", want)
	}
}

func startSnapshotNode(t *testing.T, id metadata.NodeID, s Security) *snapshotNode {
	t.Helper()
	n := &snapshotNode{received: make(chan string, 1000)}
	r, err := New(Options{
		Self: id, Listen: Address{"127.0.0.1:0", "127.0.0.1:0"}, Window: minWindow, Security: s, IsBusy: n.busy.Load,
		Logger: slog.New(slog.DiscardHandler), Fatal: func(err error) { t.Error(err) },
	})
	if err != nil {
		t.Fatal(err)
	}
	n.transport = r
	if err := r.Start(n); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Stop)
	return n
}

// startSnapshotPair connects nodes 1 and 2 with mutual TLS.
func startSnapshotPair(t *testing.T) (a, b *snapshotNode) {
	t.Helper()
	ca := newAuthority(t)
	a = startSnapshotNode(t, 1, Security{Identity: newTestIdentity(t, ca, ca, "here", 1)})
	b = startSnapshotNode(t, 2, Security{Identity: newTestIdentity(t, ca, ca, "here", 2)})
	a.transport.SetPeer(2, b.transport.advertised)
	b.transport.SetPeer(1, a.transport.advertised)
	connected := func(r, to *GRPCTransport) bool {
		p := r.peer(to.options.Self)
		return p.bootID.Load() == to.bootID && !p.lost.Load() && p.up.Load()
	}
	polltest.Until(t, "nodes connect", func() bool {
		return connected(a.transport, b.transport) && connected(b.transport, a.transport)
	})
	return a, b
}

func testOffer() *raftpb.Message {
	return &raftpb.Message{
		Type: raftpb.MsgSnap.Enum(), From: new(uint64(1)), To: new(uint64(2)),
		Snapshot: &raftpb.Snapshot{Data: []byte("state")},
	}
}

func testChunk(seq uint64, size int) *raft.Chunk {
	entry := &raftpb.Entry{Index: new(uint64(5)), Term: new(uint64(6)), Data: bytes.Repeat([]byte("x"), size)}
	return &raft.Chunk{RaftGroup: 7, To: 2, Stream: 3, Seq: seq, First: 5, Entries: []*raftpb.Entry{entry}}
}

// snapshotBatch encodes m as protoactor's endpoint writer does.
func snapshotBatch(t *testing.T, target string, from, to int32, m snapshotpb.Message) *remote.MessageBatch {
	t.Helper()
	m.GetHeader().FromNode, m.GetHeader().ToNode = from, to
	data, typeName, err := remote.Serialize(m, 0)
	if err != nil {
		t.Fatal(err)
	}
	return batchOf(typeName, target, data)
}

func TestSnapshotMessagesAreDeliveredAndCounted(t *testing.T) {
	a, b := startSnapshotPair(t)
	a.transport.Send(2, RaftMessage{RaftGroup: 7, Message: testOffer()})
	b.expect(t, "offer 7 from 1: state")
	a.transport.RequestChunks(2, &raft.ChunkRequest{Seq: 4})
	b.expect(t, "request 4 from 1")
	a.transport.SendChunk(2, testChunk(4, 8*mebi)) // larger than the window and gRPC's default limit
	b.expect(t, "chunk 4 from 1")

	got := b.transport.Stats()[0].Snapshots
	want := []SnapshotStats{{"offer", 1}, {"chunk_request", 1}, {"chunk", 1}}
	if !slices.Equal(got, want) {
		t.Errorf("received %v, want %v", got, want)
	}
}

// The rejection of an append proves that an earlier offer was lost only if it cannot overtake the
// offer.
func TestAppendDoesNotOvertakeOffer(t *testing.T) {
	a, b := startSnapshotPair(t)
	emptyAppend := &raftpb.Message{Type: raftpb.MsgApp.Enum(), From: new(uint64(1)), To: new(uint64(2))}
	a.transport.Send(2, RaftMessage{RaftGroup: 7, Message: emptyAppend}) // opens the bulk connection
	b.expect(t, "offer 7 from 1: ")

	const pairs = 200
	for range pairs {
		a.transport.Send(2, RaftMessage{RaftGroup: 7, Message: testOffer()})
		a.transport.Send(2, RaftMessage{RaftGroup: 7, Message: emptyAppend})
	}

	for range pairs {
		b.expect(t, "offer 7 from 1: state")
		b.expect(t, "offer 7 from 1: ")
	}
}

func TestBusyReceiverPausesPermitsUntilItHasCaughtUp(t *testing.T) {
	a, b := startSnapshotPair(t)
	window := a.transport.Window(2)

	b.busy.Store(true)
	a.transport.SendChunk(2, testChunk(0, creditIntervalBytes))
	b.expect(t, "chunk 0 from 1")
	polltest.Until(t, "the chunk is credited", func() bool { return window.InFlightBytes() == 0 })

	granted := make(chan struct{})
	permit := window.RequestPermit(0, true, func(*Permit) { close(granted) })
	defer permit.Release()
	select {
	case <-granted:
		t.Fatal("a permit was granted while the receiver was busy")
	default:
	}

	// The sender sends nothing that could be credited, so the receiver must take the initiative.
	b.busy.Store(false)
	polltest.Receive(t, "the permit is granted", granted)
}

func TestSnapshotChunksRespectWindow(t *testing.T) {
	const size = minWindow / 4
	a, b := startSnapshotPair(t)
	b.paused.Lock()
	var sent uint64
	for ; sent < 100 && a.transport.Window(2).HasRoom(size, false); sent++ {
		a.transport.SendChunk(2, testChunk(sent, size))
	}
	b.paused.Unlock()
	if sent != 3 { // The per-message overhead excludes the fourth chunk.
		t.Fatalf("the window had room for %d chunks to a blocked receiver, want 3", sent)
	}
	for seq := range sent {
		b.expect(t, fmt.Sprintf("chunk %d from 1", seq))
	}
	drained := func() bool { return a.transport.Stats()[0].Classes[bulk].InFlightBytes == 0 }
	polltest.Until(t, "all chunks are credited", drained)

	corrupt := NewBulkChunk(testChunk(3, size))
	corrupt.Body.(*snapshotpb.Chunk).Checksum++
	a.transport.peer(2).enqueueBulk(corrupt)
	polltest.Until(t, "the corrupt chunk is credited", drained)
	a.transport.SendChunk(2, testChunk(4, size))
	b.expect(t, "chunk 4 from 1")
}

func TestSnapshotSenderCannotBeForged(t *testing.T) {
	ca := newAuthority(t)
	n := startSnapshotNode(t, 1, Security{Identity: newTestIdentity(t, ca, ca, "here", 1)})
	conn, err := grpc.NewClient(n.transport.advertised.Bulk,
		grpc.WithTransportCredentials(credentials.NewTLS(&tls.Config{
			InsecureSkipVerify: true, Certificates: []tls.Certificate{*issueCertificate(t, ca, "here", 3)},
		})))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	stream, err := remote.NewRemotingClient(conn).Receive(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	const target = "snapshot-receiver"
	chunk := func(seq uint64, from, to int32) *remote.MessageBatch {
		return snapshotBatch(t, target, from, to, snapshotpb.NewChunk(testChunk(seq, 1)))
	}
	// Protobuf merges repeated occurrences of a field, so a second header overrides the sender.
	twoHeaders := chunk(1, 3, 1)
	twoHeaders.Envelopes[0].MessageData = append(twoHeaders.Envelopes[0].MessageData, 0x0a, 2, 0x08, 2)
	for _, batch := range []*remote.MessageBatch{
		twoHeaders,
		chunk(2, 2, 1),
		chunk(3, -1, 1), // wildcard node ID
		chunk(4, 3, 9),  // wrong recipient
		snapshotBatch(t, target, 2, 1, snapshotpb.NewOffer(7, testOffer())),
		batchOf("actor.Stop", target, nil),
		chunk(5, 3, 1),
	} {
		m := &remote.RemoteMessage{MessageType: &remote.RemoteMessage_MessageBatch{MessageBatch: batch}}
		if err := stream.Send(m); err != nil {
			t.Fatal(err)
		}
	}
	n.expect(t, "chunk 5 from 3") // Delivery is ordered, so all earlier messages were dropped.
}

// repeatingStream is a plaintext server stream that receives the same batch indefinitely.
type repeatingStream struct {
	grpc.ServerStream
	batch *remote.MessageBatch
}

func (repeatingStream) Context() context.Context { return context.Background() }

func (s repeatingStream) RecvMsg(m any) error {
	m.(*remote.RemoteMessage).MessageType = &remote.RemoteMessage_MessageBatch{MessageBatch: proto.CloneOf(s.batch)}
	return nil
}

func guardedStream(in *inbound, batch *remote.MessageBatch) *filteredStream {
	return &filteredStream{ServerStream: repeatingStream{batch: batch}, guard: guard{slog.New(slog.DiscardHandler), in}}
}

// reachesProtoactor reports whether the guard passes the next batch on.
func reachesProtoactor(t *testing.T, s *filteredStream) bool {
	var m remote.RemoteMessage
	if err := s.RecvMsg(&m); err != nil {
		t.Error(err)
	}
	return len(m.GetMessageBatch().GetEnvelopes()) > 0
}

func TestGuardAllowlist(t *testing.T) {
	var got []string
	for l := range numClasses {
		for _, target := range []string{"snapshot-source", "snapshot-receiver", frameActorName, "activator", ""} {
			for _, m := range []proto.Message{
				&snapshotpb.Offer{}, &snapshotpb.ChunkRequest{}, &snapshotpb.Chunk{}, &snapshotpb.HeaderOnly{},
				&actor.PoisonPill{}, &actor.Stop{}, &actor.Watch{}, &actor.Terminated{}, &remote.ActorPidRequest{},
				&raftpb.Message{},
			} {
				name := string(proto.MessageName(m))
				batch := batchOf(name, target, []byte{0x0a, 2, 0x08, 2}) // a valid header
				if reachesProtoactor(t, guardedStream(&inbound{class: l}, batch)) {
					got = append(got, classNames[l]+" "+target+" "+name)
				}
			}
		}
	}
	want := []string{
		"control snapshot-source troupe.snapshot.v1.ChunkRequest",
		"bulk snapshot-receiver troupe.snapshot.v1.Offer",
		"bulk snapshot-receiver troupe.snapshot.v1.Chunk",
	}
	if !slices.Equal(got, want) {
		t.Errorf("allowed %q, want %q", got, want)
	}
}

func TestGuardRejectsInvalidEnvelopes(t *testing.T) {
	for name, modify := range map[string]func(*remote.MessageEnvelope){
		"JSON serializer":     func(e *remote.MessageEnvelope) { e.SerializerId = 1 },
		"sender PID":          func(e *remote.MessageEnvelope) { e.Sender = 1 },
		"request ID":          func(e *remote.MessageEnvelope) { e.TargetRequestId = 1 },
		"protoactor header":   func(e *remote.MessageEnvelope) { e.MessageHeader = &remote.MessageHeader{} },
		"type out of range":   func(e *remote.MessageEnvelope) { e.TypeId = 1 },
		"target out of range": func(e *remote.MessageEnvelope) { e.Target = -1 },
		"missing header":      func(e *remote.MessageEnvelope) { e.MessageData = nil },
		"truncated":           func(e *remote.MessageEnvelope) { e.MessageData = e.MessageData[:len(e.MessageData)-1] },
	} {
		batch := snapshotBatch(t, "snapshot-receiver", 2, 1, snapshotpb.NewChunk(testChunk(1, 1)))
		modify(batch.Envelopes[0])
		if reachesProtoactor(t, guardedStream(&inbound{class: bulk}, batch)) {
			t.Errorf("%s: envelope was accepted", name)
		}
	}
}

// manualMailbox queues messages until the test processes them.
type manualMailbox struct {
	actors.Address
	queue chan any
}

func (m manualMailbox) Send(message any) { m.queue <- message }

// A peer that ignores flow control cannot queue more than one batch per stream.
func TestGuardWaitsForSnapshotActor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mailbox := manualMailbox{queue: make(chan any, 1)}
		batch := snapshotBatch(t, "snapshot-receiver", 2, 1, snapshotpb.NewChunk(testChunk(1, 1)))
		stream := guardedStream(&inbound{class: bulk, snapshotActor: mailbox}, batch)
		read := make(chan bool, 2)
		go func() {
			read <- reachesProtoactor(t, stream)
			read <- reachesProtoactor(t, stream)
		}()
		synctest.Wait()
		if len(read) != 1 {
			t.Fatalf("read %d batches before the actor ran, want 1", len(read))
		}
		snapshotActor{}.HandleBatch([]any{<-mailbox.queue})
		synctest.Wait()
		if len(read) != 2 {
			t.Fatalf("read %d batches after the actor ran, want 2", len(read))
		}
	})
}

package transport

import (
	"github.com/asynkron/protoactor-go/actor"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/troupe-mq/troupe/actors/transport/snapshotpb"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/panics"
)

// snapshotActors lists the snapshot actor of each traffic class and the message types that peers
// may send to it. The guard enforces this allowlist. All names are part of the wire format
// (ADR 4).
var snapshotActors = [numClasses]struct {
	name  string
	types []string
}{
	control: {name: "snapshot-source", types: []string{"troupe.snapshot.v1.ChunkRequest"}},
	bulk:    {name: "snapshot-receiver", types: []string{"troupe.snapshot.v1.Offer", "troupe.snapshot.v1.Chunk"}},
}

// RequestChunks implements Transport.
func (r *GRPCTransport) RequestChunks(to metadata.NodeID, request *raft.ChunkRequest) {
	m := snapshotpb.NewChunkRequest(request)
	if p := r.peer(to); p != nil && p.up.Load() && p.windows[control].tryAcquire(snapshotWeight(m)) {
		p.out[control].Send(m)
	}
}

// SendChunk implements Transport.
func (r *GRPCTransport) SendChunk(to metadata.NodeID, chunk *raft.Chunk) bool {
	p := r.peer(to)
	if p == nil || !p.up.Load() {
		return false
	}

	p.enqueueBulk(NewBulkChunk(chunk))
	return true
}

// snapshotWeight returns the number of bytes that m is charged in the flow control window. The
// sender and the receiver must compute the same value.
func snapshotWeight(m snapshotpb.Message) int {
	switch m := m.(type) {
	case *snapshotpb.Offer:
		return estimateMessageBytes(m.Message)
	case *snapshotpb.Chunk:
		return estimateMessageBytes(&raftpb.Message{Entries: m.Entries})
	}
	return estimateMessageBytes(nil)
}

// sendToSnapshotActor fills in the header and sends m to the PID of the peer's snapshot actor.
//
// On the bulk connection, it waits until protoactor has written m. Otherwise, chunks would collect
// in protoactor's queue, where a quiet topic cannot overtake them, and an empty append could
// overtake the offer whose loss it is meant to detect.
func (o *outbound) sendToSnapshotActor(m snapshotpb.Message) {
	h := m.GetHeader()
	h.FromNode = int32(o.transport.options.Self)
	h.ToNode = int32(o.peer.id)
	h.Session = o.peer.windows[o.class].Session()

	o.peer.metrics.recordSent(o.class, proto.Size(m))
	pid := actor.NewPID(o.peer.addressFor(o.class), snapshotActors[o.class].name)
	root := o.transport.systems[o.class].Protoactor().Root

	stream := o.transport.conns[o.class].establishedStream(pid.Address)
	if o.class == control || stream == nil {
		root.Send(pid, m) // Protoactor dials if necessary.
		return
	}

	select {
	case <-stream.written: // by an earlier message
	default:
	}
	root.Send(pid, m)

	select {
	case <-stream.written:
	case <-stream.Context().Done():
	}
}

// snapshotActor receives the snapshot messages of one traffic class from protoactor remoting. It
// validates them, passes them to the Receiver and returns flow control credit. It never blocks.
type snapshotActor struct{ in *inbound }

// mailboxBarrier is a local message. The snapshot actor closes it after processing all earlier
// messages.
type mailboxBarrier chan struct{}

// HandleBatch implements actors.Actor.
func (s snapshotActor) HandleBatch(messages []any) {
	for _, m := range messages {
		switch m := m.(type) {
		case snapshotpb.Message:
			s.receive(m)
		case mailboxBarrier:
			close(m)
		}
	}
}

// Stopped implements actors.Actor.
func (snapshotActor) Stopped() {}

// receive handles one message. The guard has already checked the sender ID in its header.
func (s snapshotActor) receive(m snapshotpb.Message) {
	// The actor must survive to release pending barriers.
	defer panics.Recover(componentName, s.in.transport.options.Fatal)

	r := s.in.transport
	h := m.GetHeader()
	if metadata.NodeID(h.GetToNode()) != r.options.Self {
		return // The recipient is a previous owner of this address.
	}

	from := metadata.NodeID(h.GetFromNode())
	p := r.peer(from)
	if p != nil {
		p.metrics.recordReceived(s.in.class, proto.Size(m))
	}

	state := s.in.receiveStateFor(from, p)
	state.mu.Lock()
	defer state.mu.Unlock()

	// Invalid messages are credited too; otherwise each would shrink the sender's window.
	f := frame{class: s.in.class, from: from, session: h.GetSession()}
	s.in.deliverAndCredit(p, state, f, snapshotWeight(m), func() {
		if err := s.deliver(p, from, m); err != nil {
			r.log.Warn("dropped invalid snapshot message", "peer", from, "error", err)
		}
	})
}

func (s snapshotActor) deliver(p *peer, from metadata.NodeID, m snapshotpb.Message) error {
	receiver := s.in.transport.receiver
	switch m := m.(type) {
	case *snapshotpb.Offer:
		offer, err := m.ToRaft()
		if err != nil {
			return err
		}
		p.countSnapshotMessage(typeOffer)
		receiver.HandleRaft(from, []RaftMessage{{RaftGroup: storage.RaftGroupID(m.Group), Message: offer}})
	case *snapshotpb.ChunkRequest:
		p.countSnapshotMessage(typeChunkRequest)
		receiver.HandleChunkRequest(from, m.ToRaft())
	case *snapshotpb.Chunk:
		chunk, err := m.ToRaft()
		if err != nil {
			return err
		}
		p.countSnapshotMessage(typeChunk)
		receiver.HandleChunk(from, chunk)
	}
	return nil
}

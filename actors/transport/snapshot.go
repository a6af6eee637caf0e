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
	if p := r.peer(to); p != nil {
		p.enqueueSnapshotMessage(control, snapshotpb.NewChunkRequest(request))
	}
}

// SendChunk implements Transport.
func (r *GRPCTransport) SendChunk(to metadata.NodeID, chunk *raft.Chunk) bool {
	p := r.peer(to)
	return p != nil && p.enqueueSnapshotMessage(bulk, snapshotpb.NewChunk(chunk))
}

// enqueueSnapshotMessage passes m to the outbound actor. It returns false if the peer is down or
// the window is full. The window also bounds protoactor's send queue, which has no limit.
func (p *peer) enqueueSnapshotMessage(class trafficClass, m snapshotpb.Message) bool {
	if !p.up.Load() || !p.windows[class].tryAcquire(snapshotWeight(m)) {
		return false
	}
	p.out[class].Send(m)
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
// Later frames can overtake m, because they bypass protoactor's endpoint writer.
func (o *outbound) sendToSnapshotActor(m snapshotpb.Message) {
	h := m.GetHeader()
	h.FromNode = int32(o.transport.options.Self)
	h.ToNode = int32(o.peer.id)
	h.Session = o.peer.windows[o.class].currentSession()

	o.peer.metrics.recordSent(o.class, proto.Size(m))
	pid := actor.NewPID(o.peer.addressFor(o.class), snapshotActors[o.class].name)
	o.transport.systems[o.class].Protoactor().Root.Send(pid, m)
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

package transport

import (
	"context"
	"log/slog"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"github.com/asynkron/protoactor-go/remote"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	grpcpeer "google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/troupe-mq/troupe/actors/security/certs"
	"github.com/troupe-mq/troupe/actors/transport/snapshotpb"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// guard filters incoming streams. It handles frames directly, passes connection requests and
// allowlisted snapshot messages to protoactor, and drops all other envelopes. Without it, a peer
// could stop or spawn any actor, or crash protoactor with an out-of-range index.
type guard struct {
	log *slog.Logger
	in  *inbound
}

func (g guard) interceptStream(
	srv any, s grpc.ServerStream, _ *grpc.StreamServerInfo, next grpc.StreamHandler,
) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			g.log.Error("closing peer stream after panic in message handling",
				"address", remoteAddress(s.Context()), "cause", cause, "stack", string(debug.Stack()))
			err = status.Errorf(codes.InvalidArgument, "malformed message: %v", cause)
		}
	}()

	if isDirectCall(s.Context()) {
		return g.in.transport.serveDirectCall(s)
	}

	stream := &filteredStream{ServerStream: s, guard: g}
	defer stream.awaitDelivery()
	return next(srv, stream)
}

// rejectUnary rejects all unary gRPC calls, because peers only use streams.
func (g guard) rejectUnary(ctx context.Context, _ any, info *grpc.UnaryServerInfo, _ grpc.UnaryHandler) (any, error) {
	g.log.Warn("rejected unary gRPC call on peer listener", "address", remoteAddress(ctx), "method", info.FullMethod)
	return nil, status.Error(codes.Unimplemented, "unary calls are not supported")
}

// filteredStream is an incoming peer stream filtered by guard.
type filteredStream struct {
	grpc.ServerStream
	guard guard
	// delivering is set if messages from the last batch may be in the snapshot actor's mailbox.
	delivering bool

	sendMu        sync.Mutex // gRPC does not allow concurrent sends
	lastKeepalive time.Time  // zero before the first batch
}

// SendMsg implements grpc.ServerStream.
func (s *filteredStream) SendMsg(m any) error {
	s.sendMu.Lock()
	defer s.sendMu.Unlock()
	return s.ServerStream.SendMsg(m)
}

// keepaliveInterval is a fraction of the idle time after which gRPC pings a connection.
const keepaliveInterval = 2 * time.Second

// sendKeepalive notifies a bulk stream's sender that its data is arriving. Nothing else travels
// in that direction, so gRPC would otherwise send a ping. On a slow link the ping waits behind the
// data, and gRPC closes the healthy connection when the response is late.
func (s *filteredStream) sendKeepalive() {
	now := time.Now()
	switch {
	case s.lastKeepalive.IsZero():
		s.lastKeepalive = now // The handshake has just sent a response.
	case now.Sub(s.lastKeepalive) >= keepaliveInterval:
		s.lastKeepalive = now
		_ = s.SendMsg(emptyBatch) // RecvMsg also detects stream failure
	}
}

// awaitDelivery waits until the snapshot actor has processed the last batch. This bounds its
// mailbox to one batch per stream, and prevents calls to the Receiver after Stop returns. The wait
// needs no timeout, because the actor never blocks and outlives all streams.
func (s *filteredStream) awaitDelivery() {
	if !s.delivering {
		return
	}

	s.delivering = false
	done := make(mailboxBarrier)
	s.guard.in.snapshotActor.Send(done)
	<-done
}

// RecvMsg implements grpc.ServerStream.
func (s *filteredStream) RecvMsg(m any) error {
	s.awaitDelivery()
	if err := s.ServerStream.RecvMsg(m); err != nil {
		return err
	}

	received, ok := m.(*remote.RemoteMessage)
	if !ok {
		return nil
	}
	batch := received.GetMessageBatch()
	if batch == nil {
		return nil
	}
	if s.guard.in.class == bulk {
		s.sendKeepalive()
	}

	// A message names its own sender, so that ID must match the certificate, or one member could
	// impersonate another. On a plaintext connection, the ID cannot be verified (ADR 4).
	identity, authenticated := memberOf(s.Context())
	dropped := 0
	var allowed []*remote.MessageEnvelope
	for _, e := range batch.Envelopes {
		if isFrame(batch, e) && (!authenticated || identity.Matches(identity.Cluster, senderOf(e.MessageData))) {
			s.guard.in.receiveFrame(e.MessageData)
			continue
		}

		sender, isSnapshot := snapshotSender(s.guard.in.class, batch, e)
		if isSnapshot && (!authenticated || identity.Matches(identity.Cluster, sender)) {
			allowed = append(allowed, e)
			continue
		}
		dropped++
	}

	if dropped > 0 {
		s.guard.log.Warn("dropped disallowed peer messages", "address", remoteAddress(s.Context()), "messages", dropped)
	}
	batch.Envelopes = allowed
	s.delivering = len(allowed) > 0
	return nil
}

// isValidEnvelope reports whether e is a one-way protobuf message with in-range type and target
// indexes.
func isValidEnvelope(b *remote.MessageBatch, e *remote.MessageEnvelope) bool {
	if e == nil || e.SerializerId != 0 || e.MessageHeader != nil {
		return false
	}

	isOneWay := e.Sender == 0 && e.TargetRequestId == 0
	inRange := uint(e.TypeId) < uint(len(b.TypeNames)) && uint(e.Target) < uint(len(b.Targets))
	return isOneWay && inRange
}

func isFrame(b *remote.MessageBatch, e *remote.MessageEnvelope) bool {
	return isValidEnvelope(b, e) && b.TypeNames[e.TypeId] == messageName && b.Targets[e.Target] == frameActorName
}

// snapshotSender returns the node ID that a snapshot message claims as its sender. It returns false
// if the traffic class's allowlist excludes the envelope or the header is invalid.
func snapshotSender(class trafficClass, b *remote.MessageBatch, e *remote.MessageEnvelope) (metadata.NodeID, bool) {
	allowed := snapshotActors[class]
	if !isValidEnvelope(b, e) || b.Targets[e.Target] != allowed.name ||
		!slices.Contains(allowed.types, b.TypeNames[e.TypeId]) {
		return 0, false
	}

	// Use the same decoder as protoactor, so that both resolve duplicate fields identically.
	var m snapshotpb.HeaderOnly
	err := proto.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(e.MessageData, &m)
	return metadata.NodeID(m.Header.GetFromNode()), err == nil && m.Header != nil
}

// senderOf returns the sender ID claimed in a frame header.
func senderOf(frame []byte) metadata.NodeID {
	f, err := parseFrame(frame)
	if err != nil {
		return certs.AnyNode // the frame handler reports the parse error
	}
	return f.from
}

func remoteAddress(ctx context.Context) string {
	if p, ok := grpcpeer.FromContext(ctx); ok {
		return p.Addr.String()
	}
	return "unknown"
}

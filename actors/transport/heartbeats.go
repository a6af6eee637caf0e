package transport

import (
	"errors"
	"fmt"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// Heartbeats and their responses dominate idle traffic and are predictable at both ends. They are
// encoded once, and decoded only if they differ from the expected bytes.

// isEncodedHeartbeat reports whether b starts with a heartbeat or heartbeat response type field.
// Other valid encodings use the regular decoding path.
func isEncodedHeartbeat(b []byte) bool {
	const typeTag = messageKind << 3 // the wire type of a varint is 0
	if len(b) < 2 || b[0] != typeTag {
		return false
	}
	return b[1] == byte(raftpb.MsgHeartbeat) || b[1] == byte(raftpb.MsgHeartbeatResp)
}

var errInvalidHeartbeat = errors.New(
	"transport: invalid heartbeat: wrong type, unexpected entries or local-only address")

// Decode populates m.Message from m.Wire if necessary. It fails unless m.Wire is a valid heartbeat
// or heartbeat response.
func (m *RaftMessage) Decode() error {
	if m.Message != nil {
		return nil
	}

	heartbeat := &raftpb.Message{}
	if err := proto.Unmarshal(m.Wire, heartbeat); err != nil {
		return fmt.Errorf("%w: %v", errFrame, err)
	}

	t := heartbeat.GetType()
	isHeartbeat := t == raftpb.MsgHeartbeat || t == raftpb.MsgHeartbeatResp
	hasLocalAddress := raft.IsLocalMsgTarget(heartbeat.GetFrom()) || raft.IsLocalMsgTarget(heartbeat.GetTo())
	if !isHeartbeat || hasLocalAddress || len(heartbeat.GetEntries()) > 0 {
		return errInvalidHeartbeat
	}

	m.Message = heartbeat
	m.Wire = nil
	return nil
}

// encodedSize estimates the size of m in a frame, in bytes.
func (m *RaftMessage) encodedSize() int {
	if m.Wire != nil {
		return raftHeader + len(m.Wire)
	}
	return raftHeader + estimateMessageBytes(m.Message)
}

// windowBytes returns the flow control cost of m. It does not dereference pre-encoded heartbeats,
// which avoids a CPU cache miss per idle replica.
func (m *RaftMessage) windowBytes() int {
	if m.Wire != nil {
		return estimateMessageBytes(nil)
	}
	return estimateMessageBytes(m.Message)
}

// SendHeartbeats implements Transport.
func (r *GRPCTransport) SendHeartbeats(to metadata.NodeID, heartbeats []RaftMessage) {
	n := 0
	for _, m := range heartbeats {
		n += m.windowBytes()
	}

	p := r.peer(to)
	isUp := p != nil && p.up.Load()
	if isUp && p.windows[control].tryAcquire(n) {
		p.out[control].Send(heartbeats)
		return
	}

	p.countDropped(control, len(heartbeats))
	if isUp {
		return // The connection is slow, and still delivers the accepted messages.
	}
	for _, m := range heartbeats {
		r.receiver.Unreachable(m.RaftGroup, storage.ReplicaID(m.Message.GetTo()))
	}
}

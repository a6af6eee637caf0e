package transport

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// frame is the unit of peer communication, carried in one protoactor message. Integers are
// big-endian.
//
//	0         1      2       3        7      11              19          27
//	+---------+------+-------+--------+------+---------------+-----------+------+
//	| version | kind | class | from:4 | to:4 | incarnation:8 | session:8 | body |
//	+---------+------+-------+--------+------+---------------+-----------+------+
//
// The version is the sender's newest protocol, and the incarnation is the sender's. The body
// depends on the kind:
//
//   - ping: reply address, up to an optional zero byte
//   - pong: oldest protocol:1, build length:1, build, optional restores:8; or empty
//   - credit: session:8, bytes:8, busy:1
//   - request: id:8, kind length:1, kind, address length:1, reply address, payload
//   - response: id:8, failed:1, payload or error text
//   - notification: kind length:1, kind, payload
//   - raft: repeated Raft group:8, length:4, raftpb.Message
//   - traces: repeated Raft group:8, index:8, trace:16, span:8, for entries in the next Raft frame
//     of the same traffic class
//
// Receivers ignore unknown kinds, and the bytes that follow the known fields of a ping, pong or
// credit. The header and the other bodies never change, so that incompatible builds can still
// report each other's version.
type frame struct {
	version     byte // set only by parseFrame
	kind        frameKind
	class       trafficClass
	from, to    metadata.NodeID
	incarnation uint64
	session     uint64
	body        []byte
}

type frameKind uint8

const (
	framePing frameKind = 1 + iota
	framePong
	frameCredit
	frameRequest
	frameResponse
	frameRaft
	frameNotification
	frameTraces
)

// trafficClass selects one of a peer's connections, so that bulk data cannot delay control
// messages.
type trafficClass uint8

const (
	control trafficClass = iota
	bulk
	numClasses
)

const (
	frameHeader = 27
	raftHeader  = 12
)

var errFrame = errors.New("transport: malformed frame")

// newBuffer returns the encoded header with capacity bytes reserved for the body.
func (f *frame) newBuffer(capacity int) []byte {
	return f.writeHeader(make([]byte, 0, frameHeader+capacity))
}

// newPooledBuffer is like newBuffer, but uses a pooled buffer that the codec releases. Small frames
// are not pooled, because the codec copies them.
func (f *frame) newPooledBuffer(capacity int) []byte {
	if capacity <= maxCopyBytes {
		return f.newBuffer(capacity)
	}
	return f.writeHeader(*frameBuffers.Get(frameHeader + capacity))
}

// writeHeader resets b and appends the frame header.
func (f *frame) writeHeader(b []byte) []byte {
	b = append(b[:0], frameVersion, byte(f.kind), byte(f.class))
	b = binary.BigEndian.AppendUint32(b, uint32(f.from))
	b = binary.BigEndian.AppendUint32(b, uint32(f.to))
	b = binary.BigEndian.AppendUint64(b, f.incarnation)
	return binary.BigEndian.AppendUint64(b, f.session)
}

// parseFrame decodes a frame of any version. The caller must check the version before it uses the
// body.
func parseFrame(b []byte) (frame, error) {
	if len(b) < frameHeader || b[2] >= byte(numClasses) {
		return frame{}, errFrame
	}
	return frame{
		version:     b[0],
		kind:        frameKind(b[1]),
		class:       trafficClass(b[2]),
		from:        metadata.NodeID(binary.BigEndian.Uint32(b[3:])),
		to:          metadata.NodeID(binary.BigEndian.Uint32(b[7:])),
		incarnation: binary.BigEndian.Uint64(b[11:]),
		session:     binary.BigEndian.Uint64(b[19:]),
		body:        b[frameHeader:],
	}, nil
}

// replyAddress returns the address in the body of a ping.
func (f *frame) replyAddress() string {
	address, _, _ := bytes.Cut(f.body, []byte{0})
	return string(address)
}

// appendRaft adds a message to the body of a raft frame.
func appendRaft(b []byte, m RaftMessage) ([]byte, error) {
	b = binary.BigEndian.AppendUint64(b, uint64(m.RaftGroup))
	lengthAt := len(b)
	b = append(b, 0, 0, 0, 0)

	if m.Wire != nil {
		binary.BigEndian.PutUint32(b[lengthAt:], uint32(len(m.Wire)))
		return append(b, m.Wire...), nil
	}

	b, err := proto.MarshalOptions{}.MarshalAppend(b, m.Message)
	if err != nil {
		return nil, fmt.Errorf("transport: encode Raft message: %w", err)
	}
	binary.BigEndian.PutUint32(b[lengthAt:], uint32(len(b)-lengthAt-4))
	return b, nil
}

// parseRaft appends the messages of a Raft frame body to all. It drops local-only messages and
// leaves heartbeats encoded. The messages take ownership of b.
func parseRaft(all []RaftMessage, b []byte) ([]RaftMessage, error) {
	frameBytes := len(b)
	for len(b) > 0 {
		if len(b) < raftHeader {
			return nil, errFrame
		}
		group := storage.RaftGroupID(binary.BigEndian.Uint64(b))
		size := binary.BigEndian.Uint32(b[8:])
		if uint64(size) > uint64(len(b)-raftHeader) {
			return nil, errFrame
		}

		end := raftHeader + int(size)
		body := b[raftHeader:end:end]
		b = b[end:]
		if isEncodedHeartbeat(body) {
			all = append(all, RaftMessage{RaftGroup: group, Wire: body})
			continue
		}

		m, err := parseMessage(body, frameBytes)
		if err != nil {
			return nil, err
		}

		// With a local-only message, a peer could acknowledge a disk write that has not completed.
		hasLocalAddress := raft.IsLocalMsgTarget(m.GetFrom()) || raft.IsLocalMsgTarget(m.GetTo())
		if !hasLocalAddress && !raft.IsLocalMsg(m.GetType()) {
			all = append(all, RaftMessage{RaftGroup: group, Message: m})
		}
	}
	return all, nil
}

// trafficClassOf returns the traffic class for m. All entries use the same class to preserve their
// order.
func trafficClassOf(m *raftpb.Message) trafficClass {
	switch m.GetType() {
	case raftpb.MsgApp, raftpb.MsgSnap:
		return bulk
	}
	return control
}

// estimateMessageBytes returns the flow control size of m, which both peers compute identically. A
// nil m represents a heartbeat.
func estimateMessageBytes(m *raftpb.Message) int {
	n := 96
	for _, e := range m.GetEntries() {
		n += 32 + len(e.Data)
	}
	if m.GetSnapshot() != nil {
		n += len(m.GetSnapshot().GetData())
	}
	return n
}

// rpcRequest is the body of a request frame.
type rpcRequest struct {
	id           uint64
	kind         string
	replyAddress string
	body         []byte
}

func (r rpcRequest) appendTo(b []byte) []byte {
	b = binary.BigEndian.AppendUint64(b, r.id)
	b = appendShortString(b, r.kind)
	b = appendShortString(b, r.replyAddress)
	return append(b, r.body...)
}

func parseRequest(b []byte) (q rpcRequest, err error) {
	if len(b) < 8 {
		return q, errFrame
	}
	q.id = binary.BigEndian.Uint64(b)

	q.kind, b, err = shortString(b[8:])
	if err != nil {
		return q, err
	}
	q.replyAddress, b, err = shortString(b)
	if err != nil {
		return q, err
	}

	q.body = b
	return q, nil
}

// appendShortString appends s with a one-byte length prefix.
func appendShortString(b []byte, s string) []byte {
	b = append(b, byte(len(s)))
	return append(b, s...)
}

// shortString is the inverse of appendShortString. It also returns the remaining input.
func shortString(b []byte) (string, []byte, error) {
	if len(b) == 0 || len(b) < 1+int(b[0]) {
		return "", nil, errFrame
	}
	n := 1 + int(b[0])
	return string(b[1:n]), b[n:], nil
}

package transport

import (
	"encoding/binary"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// CopyFilter keeps the restored copies of a cluster apart. Their nodes have the same IDs, so a node
// would take the frames of another copy for those of its own peer. Its methods must be safe for
// concurrent use and must not block.
type CopyFilter interface {
	// Restores returns how often the local data directory was marked as restored.
	Restores() uint64
	// IsSameCopy reports whether the connection may come up to a peer that has reported the given
	// count at the given control address. Otherwise, the peer receives only pings.
	IsSameCopy(peer metadata.NodeID, address string, restores uint64) bool
}

// appendRestores appends the last field of a pong, which is omitted if it is zero.
func (r *GRPCTransport) appendRestores(b []byte) []byte {
	if r.options.Copies == nil || r.options.Copies.Restores() == 0 {
		return b
	}
	return binary.BigEndian.AppendUint64(b, r.options.Copies.Restores())
}

// senderRestores returns the count in a pong.
func (f *frame) senderRestores() uint64 {
	if len(f.body) == 0 {
		return 0
	}

	_, rest, err := shortString(f.body[1:])
	if err != nil || len(rest) < 8 {
		return 0
	}
	return binary.BigEndian.Uint64(rest)
}

// isPongOfOtherCopy reports whether f shows that another copy of the cluster has p's address.
func (r *GRPCTransport) isPongOfOtherCopy(p *peer, f *frame) bool {
	return p != nil && f.kind == framePong && r.options.Copies != nil &&
		!r.options.Copies.IsSameCopy(p.id, p.address.Control, f.senderRestores())
}

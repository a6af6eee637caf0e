package transport

import (
	"encoding/binary"
	"fmt"
)

// The range of peer protocols that this build speaks (ADR 14). Messages only gain fields, so one
// encoding serves the whole range, and no version is negotiated.
const (
	// frameVersion is the newest protocol, and the first byte of every frame. Raise it for an
	// addition that a later release will require of its peers.
	frameVersion = 4
	// minFrameVersion is the oldest protocol that this build accepts. It must not exceed the
	// frameVersion of the previous release.
	minFrameVersion = 4
)

// Version describes a node's build. The zero value means that it is unknown.
type Version struct {
	Build                    string // empty if the node does not report it
	MinProtocol, MaxProtocol int    // inclusive range of peer protocols
}

// LocalVersion returns the Version of this binary, whose name is build.
func LocalVersion(build string) Version {
	return Version{Build: build, MinProtocol: minFrameVersion, MaxProtocol: frameVersion}
}

// ConflictsWith reports whether both versions are known and have no protocol in common.
func (v Version) ConflictsWith(other Version) bool {
	if v.MaxProtocol == 0 || other.MaxProtocol == 0 {
		return false
	}
	return v.MaxProtocol < other.MinProtocol || other.MaxProtocol < v.MinProtocol
}

// String returns a description such as "peer protocol 4 to 5 (build v1.2.0)".
func (v Version) String() string {
	text := fmt.Sprintf("peer protocol %d", v.MinProtocol)
	if v.MaxProtocol != v.MinProtocol {
		text += fmt.Sprintf(" to %d", v.MaxProtocol)
	}
	if v.Build != "" {
		text += " (build " + v.Build + ")"
	}
	return text
}

// appendTo appends the body of a pong. The header contains MaxProtocol.
func (v Version) appendTo(b []byte) []byte {
	const maxBuildBytes = 255 // see appendShortString
	b = append(b, byte(v.MinProtocol))
	return appendShortString(b, v.Build[:min(len(v.Build), maxBuildBytes)])
}

// senderVersion returns the version of a frame's sender. Only a pong has more than its newest
// protocol, and the body of a pong is optional.
func (f *frame) senderVersion() Version {
	v := Version{MinProtocol: int(f.version), MaxProtocol: int(f.version)}
	if f.kind == framePong && len(f.body) > 0 {
		v.MinProtocol = int(f.body[0])
		v.Build, _, _ = shortString(f.body[1:]) // The name is only displayed.
	}
	return v
}

// isFromIncompatiblePeer reports whether f shows that its sender shares no protocol with this node.
// A newer sender may also speak older protocols, which only its pong reveals. It sends no Raft
// messages before it has checked this node's pong.
func (r *GRPCTransport) isFromIncompatiblePeer(f *frame) bool {
	if f.kind == framePong {
		return f.version < minFrameVersion || f.senderVersion().MinProtocol > frameVersion
	}
	return f.version < minFrameVersion
}

// rejectIncompatible records and logs the version of f's sender, and fails the RPC that f belongs
// to. p is nil if the sender is not a known peer.
func (r *GRPCTransport) rejectIncompatible(p *peer, f frame) {
	version := f.senderVersion()
	cause := fmt.Errorf("node %d uses %s, but node %d uses %s: run compatible Troupe builds on all nodes",
		f.from, version, r.options.Self, LocalVersion(r.options.Build))
	r.versionLog.Do(func() { r.log.Error("rejected incompatible peer", "peer", f.from, "error", cause) })

	if p != nil {
		p.observeIncompatible(f.kind, version)
	}

	switch f.kind {
	case framePing:
		r.sendPong(f) // The sender learns this node's version, and rejects it in turn.
	case frameRequest:
		if q, err := parseRequest(f.body); err == nil {
			b := r.newFrame(frameResponse, control, f.from).newBuffer(0)
			b[0] = f.version // Otherwise the sender would drop the response.
			r.sendReply(q.replyAddress, appendResponse(b, q.id, nil, cause))
		}
	case frameResponse:
		if len(f.body) >= 8 {
			failure := appendResponse(nil, binary.BigEndian.Uint64(f.body), nil, cause)
			_ = r.calls.handleResponse(f.from, failure) // It is well-formed.
		}
	}
}

// observeIncompatible records the version of a rejected frame's sender.
func (p *peer) observeIncompatible(kind frameKind, v Version) {
	// Only a pong is known to come from the peer's address. Other frames can come from a clone, and
	// lack the build, but a peer with an older protocol may send nothing else.
	if kind != framePong {
		if !p.up.Load() {
			p.version.CompareAndSwap(nil, &v)
		}
		return
	}

	p.version.Store(&v)
	p.observeRejectedPong()
}

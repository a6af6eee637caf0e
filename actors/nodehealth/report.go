package nodehealth

import (
	"encoding/binary"
	"errors"
	"time"

	"github.com/troupe-mq/troupe/protocol/varint"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Report is a node's periodic description of itself and its links. It is also the node's heartbeat.
type Report struct {
	fault       fault
	stopping    bool
	overloaded  bool
	starved     bool
	probingDisk bool // asks the peers to probe their disks for comparison
	diskLatency time.Duration
	rank        rank
	links       []link
}

// link describes a peer that is alive for the sender of a report.
type link struct {
	node         metadata.NodeID
	bulkReceived uint64 // frames from that peer
	rank         rank   // from that peer's latest report
}

func (r *Report) linkTo(id metadata.NodeID) *link {
	for i := range r.links {
		if r.links[i].node == id {
			return &r.links[i]
		}
	}
	return nil
}

const (
	reportVersion = 1
	minLinkBytes  = 5
)

// Encode returns the version and the fields as uvarints. Later releases can append fields and flags
// without changing the version.
func (r *Report) Encode() []byte {
	b := make([]byte, 0, 16+2*minLinkBytes*len(r.links))
	b = appendUvarints(b, reportVersion, uint64(r.fault),
		packFlags(r.stopping, r.overloaded, r.probingDisk, r.starved), uint64(r.diskLatency))
	b = r.rank.appendTo(b)

	b = appendUvarints(b, uint64(len(r.links)))
	for _, l := range r.links {
		b = appendUvarints(b, uint64(l.node), l.bulkReceived)
		b = l.rank.appendTo(b)
	}
	return b
}

func (r rank) appendTo(b []byte) []byte {
	return appendUvarints(b, r.reached, r.reliable, packFlags(r.yielding, r.metaLeader))
}

func appendUvarints(b []byte, values ...uint64) []byte {
	for _, v := range values {
		b = binary.AppendUvarint(b, v)
	}
	return b
}

func packFlags(flags ...bool) (bits uint64) {
	for i, set := range flags {
		if set {
			bits |= 1 << i
		}
	}
	return bits
}

var errInvalidReport = errors.New("decode health report: truncated or of an unknown version; run compatible builds")

// DecodeReport reverses Report.Encode.
func DecodeReport(b []byte) (*Report, error) {
	d := decoder{Rest: b}
	if d.Uint() != reportVersion {
		return nil, errInvalidReport
	}

	r := &Report{fault: fault(d.Uint())}
	d.flags(&r.stopping, &r.overloaded, &r.probingDisk, &r.starved)
	r.diskLatency = time.Duration(d.Uint())
	r.rank = d.rank()

	count := d.Uint()

	// The count comes from the network, so it is checked before it determines the size of an
	// allocation.
	if count > uint64(len(d.Rest)/minLinkBytes) {
		return nil, errInvalidReport
	}
	r.links = make([]link, count)
	for i := range r.links {
		r.links[i] = link{node: metadata.NodeID(d.Uint()), bulkReceived: d.Uint(), rank: d.rank()}
	}

	if d.Failed {
		return nil, errInvalidReport
	}
	return r, nil
}

type decoder struct{ varint.Reader }

func (d *decoder) flags(flags ...*bool) {
	bits := d.Uint()
	for i, f := range flags {
		*f = bits&(1<<i) != 0
	}
}

func (d *decoder) rank() rank {
	r := rank{reached: d.Uint(), reliable: d.Uint()}
	d.flags(&r.yielding, &r.metaLeader)
	return r
}

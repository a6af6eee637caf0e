package rebalance

import (
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// groupProtocol implements the client side of a group protocol.
type groupProtocol interface {
	// nextRequest and leaveRequest build the member's next and final requests.
	nextRequest(*Member) kmsg.Request
	leaveRequest(*Member) kmsg.Request
	// handleResponse applies a response and returns the delay before the next request.
	handleResponse(*Member, time.Time, kmsg.Response) time.Duration
	// sharesPartitions reports whether a partition may be assigned to several members.
	sharesPartitions() bool
}

var protocols = map[string]groupProtocol{
	"classic":  classic{},
	"consumer": heartbeatProtocol{consumer{}},
	"share":    heartbeatProtocol{share{}},
	"streams":  heartbeatProtocol{streams{}},
}

// Kinds returns the supported group types in sorted order.
func Kinds() []string { return slices.Sorted(maps.Keys(protocols)) }

// retryBackoff is the delay before a member retries after an error.
const retryBackoff = 100 * time.Millisecond

// Member is the client-side state of a group member. It is not safe for concurrent use.
type Member struct {
	group    *Group
	id       string
	epoch    int32 // or generation
	sendFull bool  // the next heartbeat includes all fields

	// Guarded by group.mu.
	lastResponse time.Time
	assignment   []int32

	// Classic protocol state.
	known, synced bool     // the member has received its ID; its assignment
	peers         []string // all member IDs, set only on the group leader
}

// Join adds a member that has not contacted the coordinator yet. id must be unique.
func (g *Group) Join(id string) *Member {
	m := &Member{group: g, id: id}

	g.mu.Lock()
	defer g.mu.Unlock()
	g.members[m] = true
	return m
}

// NextRequest returns the member's next request.
func (m *Member) NextRequest() kmsg.Request { return m.group.protocol.nextRequest(m) }

// LeaveRequest returns the request to leave the group. The caller must also call Group.Remove.
func (m *Member) LeaveRequest() kmsg.Request { return m.group.protocol.leaveRequest(m) }

// HandleResponse applies the response to the last request and returns the delay before the next
// request.
func (m *Member) HandleResponse(now time.Time, r kmsg.Response) time.Duration {
	return m.group.protocol.handleResponse(m, now, r)
}

// setAssignment replaces the assignment and reports whether it changed.
func (m *Member) setAssignment(now time.Time, all []int32) bool {
	return m.group.setAssignment(m, now, all)
}

// heartbeatProtocol implements groupProtocol for consumer, share and streams groups.
type heartbeatProtocol struct{ heartbeatCodec }

// heartbeatCodec builds and parses the heartbeats of one group type.
type heartbeatCodec interface {
	nextRequest(*Member) kmsg.Request
	sharesPartitions() bool
	parseResponse(kmsg.Response) heartbeatResult
}

// heartbeatResult holds the common fields of a heartbeat response.
type heartbeatResult struct {
	code          int16
	epoch         int32
	intervalMS    int32
	hasAssignment bool // false if the assignment is unchanged
	assignment    []int32
}

// leaveRequest implements groupProtocol.
func (p heartbeatProtocol) leaveRequest(m *Member) kmsg.Request {
	// These protocols have no leave request. A member leaves with a heartbeat whose epoch is -1.
	m.epoch = -1
	m.sendFull = false
	return p.nextRequest(m)
}

// handleResponse implements groupProtocol.
func (p heartbeatProtocol) handleResponse(m *Member, now time.Time, r kmsg.Response) time.Duration {
	result := p.parseResponse(r)
	switch err := kerr.TypedErrorForCode(result.code); err {
	case nil:
		// The response is applied below.
	case kerr.FencedMemberEpoch, kerr.UnknownMemberID, kerr.GroupIDNotFound:
		m.setAssignment(now, nil)
		m.epoch = 0
		return retryBackoff
	default:
		m.sendFull = true
		return retryBackoff
	}

	m.epoch = result.epoch
	m.sendFull = false

	slices.Sort(result.assignment)
	if !result.hasAssignment {
		result.assignment = m.assignment
	}
	changed := m.setAssignment(now, result.assignment)
	if changed && !p.sharesPartitions() {
		m.sendFull = true // Acknowledge immediately: another member may be waiting for the revoked partitions.
		return 0
	}
	return time.Duration(result.intervalMS) * time.Millisecond
}

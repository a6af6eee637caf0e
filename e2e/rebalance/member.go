package rebalance

import (
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// kind is how the members of a kind of group speak.
type kind interface {
	// ask is a member's next request, and leave its last.
	ask(*Member) kmsg.Request
	leave(*Member) kmsg.Request
	// told takes an answer, and returns how long the member then has nothing to say.
	told(*Member, time.Time, kmsg.Response) time.Duration
	// shares reports whether several members may have one partition.
	shares() bool
}

var kinds = map[string]kind{"classic": classic{}, "consumer": beating{consumer{}}, "share": beating{share{}}, "streams": beating{streams{}}}

// Kinds are the kinds of groups, in order.
func Kinds() []string { return slices.Sorted(maps.Keys(kinds)) }

// Again is after how long a member asks again that was told to.
const Again = 100 * time.Millisecond

// Member is a member of a group as it sees itself. It is for one goroutine at a time.
type Member struct {
	group *Group
	id    string
	epoch int32 // or generation
	full  bool  // its next heartbeat says everything

	// by the group's lock
	heard time.Time
	has   []int32

	// of the classic protocol
	known, synced bool     // the coordinator gave it its id, and its part
	leads         []string // the members that it assigns partitions to
}

// Join makes somebody who is about to become a member, under an id that nobody else has.
func (g *Group) Join(id string) *Member {
	m := &Member{group: g, id: id}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.members[m] = true
	return m
}

// Ask is the member's next request.
func (m *Member) Ask() kmsg.Request { return m.group.kind.ask(m) }

// Leave is the request by which it ends. Its group is to know by Gone.
func (m *Member) Leave() kmsg.Request { return m.group.kind.leave(m) }

// Told takes the answer to the last request, and returns how long the member waits before the next.
func (m *Member) Told(now time.Time, r kmsg.Response) time.Duration {
	return m.group.kind.told(m, now, r)
}

// OnUndelivered takes note that there is no answer to the last request.
func (m *Member) OnUndelivered() { m.full = true }

// have is what a member has from now on; false if that is nothing new.
func (m *Member) have(now time.Time, all []int32) bool { return m.group.have(m, now, all) }

// beating are the kinds whose members send heartbeats only.
type beating struct{ heartbeat }

// heartbeat is what differs between them.
type heartbeat interface {
	ask(*Member) kmsg.Request
	shares() bool
	read(kmsg.Response) beat
}

// beat is what a heartbeat is answered.
type beat struct {
	code       int16
	epoch      int32
	intervalMS int32
	tells      bool // what the member is to have
	has        []int32
}

// leave implements kind.
func (k beating) leave(m *Member) kmsg.Request {
	m.epoch, m.full = -1, false
	return k.ask(m)
}

// told implements kind.
func (k beating) told(m *Member, now time.Time, r kmsg.Response) time.Duration {
	b := k.read(r)
	switch err := kerr.TypedErrorForCode(b.code); err {
	case nil:
	case kerr.FencedMemberEpoch, kerr.UnknownMemberID, kerr.GroupIDNotFound:
		m.have(now, nil)
		m.epoch = 0
		return Again
	default:
		m.full = true
		return Again
	}
	m.epoch, m.full = b.epoch, false
	if slices.Sort(b.has); !b.tells {
		b.has = m.has
	}
	if m.have(now, b.has) && !k.shares() {
		m.full = true // at once: others may wait for what it has given up
		return 0
	}
	return time.Duration(b.intervalMS) * time.Millisecond
}

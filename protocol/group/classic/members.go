package classic

import (
	"bytes"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/group/member"
	"github.com/troupe-mq/troupe/protocol/group/offsets"
)

// Member is what a member of a classic group said, and was assigned.
type Member struct {
	ID          string
	Instance    *string
	ClientID    string
	ClientHost  string
	RebalanceMS int32
	SessionMS   int32
	Protocols   []kmsg.JoinGroupRequestProtocol
	Assignment  []byte
}

// Generation is what a group of another kind takes over of a classic one.
type Generation struct {
	Number       int32
	ProtocolType string
	Members      []Member // in the order they joined
}

// Generation returns the group's members as they are.
func (g *Group) Generation() Generation {
	is := Generation{Number: g.generation, ProtocolType: g.protocolType}
	for _, m := range g.inOrder() {
		is.Members = append(is.Members, m.Member)
	}
	return is
}

// Fits reports whether a classic group may have so many members.
func (c *Groups) Fits(members int) bool { return members <= c.config.MaxSize }

// Handed is the record by which a group of another kind becomes classic. It has no leader, so that
// whoever reads it has the members rebalance: only a leader sees to it that topics grow.
func (c *Groups) Handed(group *offsets.Group, now int64, is Generation) coordination.Record {
	g := &Group{
		Group: group, in: c, generation: is.Number, protocolType: is.ProtocolType,
		members: make(map[string]*participant), static: make(map[string]string), supported: make(map[string]int),
	}
	for i, m := range is.Members {
		g.place(&participant{Member: m, order: i})
	}
	g.protocol = g.choose()
	return g.record(now, nil)
}

// participant is a member of a group, and what it waits for.
type participant struct {
	Member
	order int // of joining

	join       *waiting
	sync       *waiting
	heardBy    int64 // end of the session
	unanswered int   // answers that wait for a write; nobody expects to hear of who has none
	bytes      int64 // charged for it
}

// waiting is a request that is answered later.
type waiting struct {
	request  kmsg.Request
	reply    coordination.Reply
	answered bool // the answer may still be held until what it rests on is committed
}

func (w *waiting) answer(r kmsg.Response) {
	w.answered = true
	w.reply(r)
}

// metadata returns what a member says for a protocol.
func (m *participant) metadata(protocol string) []byte {
	for _, p := range m.Protocols {
		if p.Name == protocol {
			return p.Metadata
		}
	}
	return nil
}

func sameProtocols(a, b []kmsg.JoinGroupRequestProtocol) bool {
	return slices.EqualFunc(a, b, func(x, y kmsg.JoinGroupRequestProtocol) bool {
		return x.Name == y.Name && bytes.Equal(x.Metadata, y.Metadata)
	})
}

// supports reports whether somebody with these protocols can be a member: some protocol must be
// everybody's.
func (g *Group) supports(protocolType string, protocols []kmsg.JoinGroupRequestProtocol) bool {
	if len(g.members) == 0 {
		return protocolType != "" && len(protocols) > 0
	}
	if g.protocolType != protocolType {
		return false
	}
	return slices.ContainsFunc(protocols, func(p kmsg.JoinGroupRequestProtocol) bool { return g.everybody(p.Name) })
}

func (g *Group) everybody(protocol string) bool { return g.supported[protocol] == len(g.members) }

// choose picks the protocol: of those that everybody has, the one that most prefer; of equals the
// first by name.
func (g *Group) choose() string {
	votes := make(map[string]int)
	for _, m := range g.members {
		for _, p := range m.Protocols {
			if g.everybody(p.Name) {
				votes[p.Name]++
				break
			}
		}
	}
	best := ""
	for _, name := range slices.Sorted(maps.Keys(votes)) {
		if best == "" || votes[name] > votes[best] {
			best = name
		}
	}
	return best
}

// inOrder returns the members in the order they joined.
func (g *Group) inOrder() []*participant {
	return slices.SortedFunc(maps.Values(g.members), func(a, b *participant) int { return a.order - b.order })
}

// add takes a new member in.
func (g *Group) add(m *participant) {
	m.order = g.orders
	g.orders++
	g.place(m)
}

// place is add for a member that has its order.
func (g *Group) place(m *participant) {
	g.members[m.ID] = m
	g.count(m, 1)
	member.UpdateInstanceID(g.static, m.ID, nil, m.Instance)
}

// displace takes a member out that another one replaces.
func (g *Group) displace(m *participant) {
	delete(g.members, m.ID)
	g.count(m, -1)
	member.UpdateInstanceID(g.static, m.ID, m.Instance, nil)
}

// remove takes a member out; what it waits for must have been answered. Who leads next is decided
// when the others have rebalanced: many may go at once, and it would take long to look through
// all for each of them.
func (g *Group) remove(m *participant) {
	g.displace(m)
	g.Charge(-m.bytes)
	if g.leader == m.ID {
		g.leader = ""
	}
}

// count notes what protocols a member brings, or takes away.
func (g *Group) count(m *participant, by int) {
	for _, p := range m.Protocols {
		if g.supported[p.Name] += by; g.supported[p.Name] == 0 {
			delete(g.supported, p.Name)
		}
	}
}

// offer changes what protocols a member has; there are no two of a name.
func (g *Group) offer(m *participant, protocols []kmsg.JoinGroupRequestProtocol) {
	if g.members[m.ID] == m {
		g.count(m, -1)
		defer g.count(m, 1)
	}
	m.Protocols = protocols
}

func (g *Group) rebalanceTimeout() int64 {
	longest := int32(0)
	for _, m := range g.members {
		longest = max(longest, m.RebalanceMS)
	}
	return int64(longest)
}

// heard begins a member's session anew, and has it end no sooner than it was to: after a load
// sessions begin when the coordinator before has stopped answering, which may be later than now.
func (m *participant) heard(now int64) { m.heardBy = max(m.heardBy, now+int64(m.SessionMS)) }

// refuse answers what a member waits for with an error.
func (m *participant) refuse(err *kerr.Error) {
	if m.join != nil {
		m.join.refuseJoin(m.ID, err)
		m.join = nil
	}
	if m.sync != nil {
		m.sync.refuseSync(err)
		m.sync = nil
	}
}

// size is what a member takes.
func (m *participant) size() int64 {
	n := 2*len(m.ID) + len(m.ClientID) + len(m.ClientHost) + len(m.Assignment) + member.MemberOverhead
	if m.Instance != nil {
		n += 2 * len(*m.Instance)
	}
	for _, p := range m.Protocols {
		n += len(p.Name) + len(p.Metadata) + member.IDOverhead
	}
	return int64(n)
}

// settle charges for what a member has become.
func (g *Group) settle(m *participant) {
	now := m.size()
	g.Charge(now - m.bytes)
	m.bytes = now
}

func pendingBytes(id string) int64 { return int64(len(id)) + member.IDOverhead }

// expect notes an id that was handed out, until when it is good.
func (g *Group) expect(id string, until int64) {
	g.pending[id] = until
	g.Charge(pendingBytes(id))
}

// expected forgets an id that was handed out; false if it was not.
func (g *Group) expected(id string) bool {
	if _, ok := g.pending[id]; !ok {
		return false
	}
	delete(g.pending, id)
	g.Charge(-pendingBytes(id))
	return true
}

// answered begins a member's session anew: when its answer leaves, if that is held.
func (g *Group) answered(m *participant, now int64) {
	m.heard(now)
	if g.OnCommit(func(now int64) int64 { m.unanswered--; m.heard(now); return m.heardBy }) {
		m.unanswered++
	}
}

package classic

import (
	"bytes"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
)

// Member holds the join parameters and assignment of a classic group member.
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

// Generation is a snapshot of a classic group, used for protocol migration.
type Generation struct {
	Number       int32
	ProtocolType string
	Members      []Member // in join order
}

// Generation returns a snapshot of the current generation.
func (g *Group) Generation() Generation {
	result := Generation{Number: g.generation, ProtocolType: g.protocolType}
	for _, m := range g.sortedMembers() {
		result.Members = append(result.Members, m.Member)
	}
	return result
}

// AllowsGroupSize reports whether members is within the classic group size limit.
func (s *Service) AllowsGroupSize(members int) bool { return members <= s.config.MaxSize }

// DowngradeRecord returns the record that converts group to a classic group. It names no leader,
// which forces a rebalance on load. The group needs a leader to detect new partitions.
func (s *Service) DowngradeRecord(group *offsets.Group, now int64, gen Generation) coordination.Record {
	g := &Group{
		Group:          group,
		service:        s,
		generation:     gen.Number,
		protocolType:   gen.ProtocolType,
		members:        make(map[string]*groupMember),
		static:         make(map[string]string),
		protocolCounts: make(map[string]int),
	}
	for i, m := range gen.Members {
		g.indexMember(&groupMember{Member: m, joinOrder: i})
	}

	g.protocol = g.selectProtocol()
	return g.metadataRecord(now, nil)
}

// groupMember is a Member with its session and pending requests.
type groupMember struct {
	Member
	joinOrder int // sequence number within the group

	pendingJoin      *pendingRequest
	pendingSync      *pendingRequest
	sessionDeadline  int64 // Unix milliseconds
	pendingResponses int   // responses awaiting a commit; the session does not expire meanwhile
	bytes            int64 // memory charged
}

// pendingRequest is a JoinGroup or SyncGroup request awaiting its response.
type pendingRequest struct {
	request   kmsg.Request
	reply     coordination.Reply
	responded bool // delivery may still be deferred until a write commits
}

func (p *pendingRequest) respond(r kmsg.Response) {
	p.responded = true
	p.reply(r)
}

// metadata returns the member's metadata for protocol, or nil.
func (m *groupMember) metadata(protocol string) []byte {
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

// supportsProtocols reports whether protocolType matches the group and all members support at least
// one of protocols.
func (g *Group) supportsProtocols(protocolType string, protocols []kmsg.JoinGroupRequestProtocol) bool {
	if len(g.members) == 0 {
		return protocolType != "" && len(protocols) > 0
	}
	if g.protocolType != protocolType {
		return false
	}

	return slices.ContainsFunc(protocols, func(p kmsg.JoinGroupRequestProtocol) bool {
		return g.isSupportedByAll(p.Name)
	})
}

func (g *Group) isSupportedByAll(protocol string) bool {
	return g.protocolCounts[protocol] == len(g.members)
}

// selectProtocol returns the protocol with the most votes among those that all members support.
// Ties are broken by name.
func (g *Group) selectProtocol() string {
	votes := make(map[string]int)
	for _, m := range g.members {
		for _, p := range m.Protocols {
			if g.isSupportedByAll(p.Name) {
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

// sortedMembers returns the members in join order.
func (g *Group) sortedMembers() []*groupMember {
	return slices.SortedFunc(maps.Values(g.members), func(a, b *groupMember) int { return a.joinOrder - b.joinOrder })
}

// appendMember adds m at the end of the join order.
func (g *Group) appendMember(m *groupMember) {
	m.joinOrder = g.nextJoinOrder
	g.nextJoinOrder++
	g.indexMember(m)
}

// indexMember adds m to the member, protocol and instance indexes without changing its join order.
func (g *Group) indexMember(m *groupMember) {
	g.members[m.ID] = m
	g.adjustProtocolCounts(m, 1)
	member.UpdateInstanceID(g.static, m.ID, nil, m.Instance)
}

// unindexMember reverses indexMember. It does not release memory.
func (g *Group) unindexMember(m *groupMember) {
	delete(g.members, m.ID)
	g.adjustProtocolCounts(m, -1)
	member.UpdateInstanceID(g.static, m.ID, m.Instance, nil)
}

// removeMember removes m, which must have no pending requests. Leader election is deferred to the
// end of the join phase, to avoid a member scan per removal.
func (g *Group) removeMember(m *groupMember) {
	g.unindexMember(m)
	g.Charge(-m.bytes)
	if g.leader == m.ID {
		g.leader = ""
	}
}

// adjustProtocolCounts adds delta to the count of each protocol that m supports.
func (g *Group) adjustProtocolCounts(m *groupMember, delta int) {
	for _, p := range m.Protocols {
		g.protocolCounts[p.Name] += delta
		if g.protocolCounts[p.Name] == 0 {
			delete(g.protocolCounts, p.Name)
		}
	}
}

// setProtocols replaces the protocols of m. Their names must be unique.
func (g *Group) setProtocols(m *groupMember, protocols []kmsg.JoinGroupRequestProtocol) {
	if g.members[m.ID] == m {
		g.adjustProtocolCounts(m, -1)
		defer g.adjustProtocolCounts(m, 1)
	}
	m.Protocols = protocols
}

func (g *Group) rebalanceTimeout() int64 {
	maxMS := int32(0)
	for _, m := range g.members {
		maxMS = max(maxMS, m.RebalanceMS)
	}
	return int64(maxMS)
}

// renewSession extends the session but never shortens it. After failover, sessions start when the
// previous coordinator must have stopped responding, which may be later than now.
func (m *groupMember) renewSession(now int64) {
	m.sessionDeadline = max(m.sessionDeadline, now+int64(m.SessionMS))
}

// rejectPendingRequests fails the member's pending JoinGroup and SyncGroup requests.
func (m *groupMember) rejectPendingRequests(err *kerr.Error) {
	if m.pendingJoin != nil {
		m.pendingJoin.rejectJoin(m.ID, err)
		m.pendingJoin = nil
	}
	if m.pendingSync != nil {
		m.pendingSync.rejectSync(err)
		m.pendingSync = nil
	}
}

// size returns the estimated memory usage in bytes.
func (m *groupMember) size() int64 {
	n := 2*len(m.ID) + len(m.ClientID) + len(m.ClientHost) + len(m.Assignment) + member.MemberOverhead
	if m.Instance != nil {
		n += 2 * len(*m.Instance)
	}
	for _, p := range m.Protocols {
		n += len(p.Name) + len(p.Metadata) + member.IDOverhead
	}
	return int64(n)
}

// updateMemoryUsage adjusts the memory charged for m to its current size.
func (g *Group) updateMemoryUsage(m *groupMember) {
	size := m.size()
	g.Charge(size - m.bytes)
	m.bytes = size
}

func pendingBytes(id string) int64 { return int64(len(id)) + member.IDOverhead }

// addPendingMember registers an issued member ID that is valid until deadline.
func (g *Group) addPendingMember(id string, deadline int64) {
	g.pending[id] = deadline
	g.Charge(pendingBytes(id))
}

// removePendingMember removes an issued member ID and reports whether it was pending.
func (g *Group) removePendingMember(id string) bool {
	if _, ok := g.pending[id]; !ok {
		return false
	}
	delete(g.pending, id)
	g.Charge(-pendingBytes(id))
	return true
}

// renewSessionThroughCommit renews the session now and again when a deferred response is sent.
func (g *Group) renewSessionThroughCommit(m *groupMember, now int64) {
	m.renewSession(now)

	onCommit := func(now int64) int64 {
		m.pendingResponses--
		m.renewSession(now)
		return m.sessionDeadline
	}
	if g.OnCommit(onCommit) {
		m.pendingResponses++
	}
}

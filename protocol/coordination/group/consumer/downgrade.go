package consumer

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination/group/classic"
	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
)

// lookupOrDowngrade returns the consumer group for a classic protocol request, or nil if id is not
// a consumer group. If enabled, it downgrades a stable group with only classic members and returns
// nil. Members retain their assignments until they rebalance, even across failover. Every classic
// request calls this, so cheap checks precede the member scan.
func (s *Service) lookupOrDowngrade(now int64, id string) *group {
	g := s.lookupGroup(id)
	if g == nil || !s.config.EnableDowngrade || g.nonClassicCount > 0 {
		return g
	}

	// Classic assignments identify topics by name. After a load, encodeClassicAssignment does not
	// know the names until a heartbeat has resolved the subscriptions.
	topicsResolved := g.metadataVersion != 0
	alreadyFailed := g.failedDowngradeEpoch == g.Epoch
	if !topicsResolved || alreadyFailed || !s.manager.Writable() || g.state() != member.StableState {
		return g
	}

	converted := classic.Generation{Number: g.Epoch, ProtocolType: classic.ConsumerType}
	for _, m := range g.sortedMembers() {
		converted.Members = append(converted.Members, g.toClassicMember(m))
	}

	if !s.classic.AllowsGroupSize(len(converted.Members)) {
		g.failedDowngradeEpoch = g.Epoch
		return g
	}

	records := append(g.Tombstones(), s.classic.DowngradeRecord(g.Group, now, converted))
	if err := g.Write(records); err != nil {
		g.failedDowngradeEpoch = g.Epoch
		return g
	}

	s.manager.Membership(id).OnLoaded(max(now, s.manager.LoadedAt())) // do not shorten sessions
	return nil
}

// toClassicMember converts m to a classic group member.
func (g *group) toClassicMember(m *groupMember) classic.Member {
	converted := classic.Member{
		ID:          m.id,
		Instance:    m.Instance,
		ClientID:    m.ClientID,
		ClientHost:  m.ClientHost,
		RebalanceMS: m.RebalanceMS,
		SessionMS:   m.Classic.SessionMS,
		Assignment:  g.encodeClassicAssignment(m),
	}
	for _, p := range m.Classic.Protocols {
		out := kmsg.NewJoinGroupRequestProtocol()
		out.Name = p.Name
		out.Metadata = p.Metadata
		converted.Protocols = append(converted.Protocols, out)
	}
	return converted
}

package consumer

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/group/classic"
	"github.com/troupe-mq/troupe/protocol/group/member"
)

// mixed returns the group that a request of the classic protocol is for, nil if it is not of this
// kind. If nobody uses the consumer protocol any more it becomes a classic one, once all members
// have what they are to have: they go on with that until they have rebalanced, whoever
// coordinates. All requests of the classic protocol ask for this, so members are gone through
// only if it may be.
func (c *Groups) mixed(now int64, id string) *group {
	g := c.group(id)
	if g == nil || !c.config.Downgrades || g.modern > 0 || g.seen == 0 || g.stays == g.Epoch || !c.all.Writable() || g.state() != member.StableState {
		return g
	}
	is := classic.Generation{Number: g.Epoch, ProtocolType: classic.ConsumerType}
	for _, m := range g.inOrder() {
		is.Members = append(is.Members, g.asClassic(m))
	}
	if !c.classic.Fits(len(is.Members)) || g.Write(append(g.Tombstones(), c.classic.Handed(g.Group, now, is))) != nil {
		g.stays = g.Epoch
		return g
	}
	c.all.Membership(id).OnLoaded(max(now, c.all.LoadedAt())) // no session ends sooner than it was to
	return nil
}

// asClassic is a member as one of a classic group.
func (g *group) asClassic(m *subscribed) classic.Member {
	is := classic.Member{
		ID: m.id, Instance: m.Instance, ClientID: m.ClientID, ClientHost: m.ClientHost, RebalanceMS: m.RebalanceMS, SessionMS: m.Classic.SessionMS,
		Assignment: g.toldClassic(m),
	}
	for _, p := range m.Classic.Protocols {
		out := kmsg.NewJoinGroupRequestProtocol()
		out.Name, out.Metadata = p.Name, p.Metadata
		is.Protocols = append(is.Protocols, out)
	}
	return is
}

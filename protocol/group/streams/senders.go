package streams

import (
	"crypto/sha256"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/group/topology"
)

// Missing topics are made with the rights of a heartbeat's client, so only for a client that has
// itself sent the topology that names them. Neither a member's id nor its topology's epoch tells
// that: anybody who may be in the group can join under another's id, and with any epoch.

// digest stands for something of any size.
type digest = [sha256.Size]byte

func digestOf(t *topology.Topology) digest { return sha256.Sum256(topology.Append(nil, t)) }

// sentBy stands for the group's topology together with a client, as ACLs tell clients apart.
func (g *group) sentBy(principal, host string) digest {
	b := kbin.AppendCompactString(kbin.AppendCompactString(nil, principal), host)
	return sha256.Sum256(append(b, g.digest[:]...))
}

// makes reports whether there are topics to be made with the rights of a member's client. said is
// the topology of its heartbeat, which the group has taken note of.
//
// Clients say their topology when they join only. One that may have the group's, and is not known
// to, is fenced so that it says it again: no tasks are given out while topics are missing.
func (g *group) makes(m *worker, said *topology.Topology, principal, host string) (bool, *protocol.Error) {
	if said != nil && said.Epoch == g.shape.Epoch { // it is the group's, or it would have been refused
		m.sent = g.sentBy(principal, host)
	}
	switch {
	case len(g.plan.Missing) == 0, m.topologyEpoch < g.shape.Epoch:
		return false, nil
	case m.sent == g.sentBy(principal, host):
		return true, nil
	}
	return false, protocol.Errorf(kerr.FencedMemberEpoch, "Internal topics are missing, and are created for a member that has sent its topology "+
		"to this coordinator. The member must abandon all its tasks and rejoin.")
}

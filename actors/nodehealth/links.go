package nodehealth

import "github.com/troupe-mq/troupe/raft/metadata"

// tieChecks delays the decision between the equally connected ends of a broken link. Plain writes
// continue in that case, so failover is less urgent.
const tieChecks = 5

// rank orders the two ends of a broken link. Coordinators and partition leaders call each other, so
// only one end may lead. The fields are in order of significance.
type rank struct {
	reached    uint64 // members with a working link
	yielding   bool   // keeps the decision stable when the remaining fields change
	reliable   uint64 // members whose link has worked throughout unreliablePeriod
	metaLeader bool
}

func (m *Machine) rank() rank {
	r := rank{yielding: m.link.active, metaLeader: m.input.MetaLeader == m.self}
	for _, p := range m.peers {
		// Only a report shows that a new connection also works toward the peer.
		if p.hasReport() && m.reaches(p) {
			r.reached++
			if m.now >= p.unreliableUntil {
				r.reliable++
			}
		}
	}
	return r
}

// isBelow reports whether the node with rank r must yield to the other. Between equal ranks, the
// node with the higher ID yields.
func (r rank) isBelow(other rank, hasHigherID bool) bool {
	switch {
	case r.reached != other.reached:
		return r.reached < other.reached
	case r.yielding != other.yielding:
		return r.yielding
	case r.reliable != other.reliable:
		// Under packet loss, the links of one node fail in turn, so it can have as many working
		// links as the other end at any moment.
		return r.reliable < other.reliable
	case r.metaLeader != other.metaLeader:
		return other.metaLeader
	}
	return hasHigherID
}

// reaches reports whether the link to a peer works in both directions.
func (m *Machine) reaches(p *peer) bool {
	return p.alive() && (p.report == nil || p.report.linkTo(m.self) != nil)
}

// brokenLink reports whether p is a member that only other nodes reach, and the rank that they relay.
func (m *Machine) brokenLink(p *peer) (r rank, broken bool) {
	if !p.member || m.reaches(p) {
		return r, false
	}

	for _, witness := range m.peers {
		if !witness.hasReport() || !m.reaches(witness) {
			continue
		}
		if l := witness.report.linkTo(p.id); l != nil && (!broken || l.rank.reached > r.reached) {
			r = l.rank
			broken = true
		}
	}
	return r, broken
}

// checkLinks decides whether the local node is the worse end of a broken link.
//
// The two ends have no working link on which to agree which of them yields. Each learns the other's
// rank from a third node and applies the same order, so that they select the same end. A node that
// has lost several links thus yields, instead of taking all its healthy peers out of service.
func (m *Machine) checkLinks() {
	local := m.rank()
	mustYield := false
	for _, p := range m.peers {
		other, broken := m.brokenLink(p)
		if !broken {
			p.brokenChecks = 0
			p.fewerLinksChecks = 0
			continue
		}

		p.brokenChecks++
		hasFewerLinks := local.reached < other.reached
		if hasFewerLinks {
			p.fewerLinksChecks++
		} else {
			p.fewerLinksChecks = 0
		}

		// The Raft groups that depend on this link elect leaders only after one end has yielded.
		if !local.yielding && !other.yielding {
			m.expectFailover()
		}

		// If a loss changes direction, the other end's rank can include this link for almost three
		// seconds. One more check outlasts that, if the other end is the one with packet loss.
		mayBeOutdated := p.fewerLinksChecks == 1 && other.reliable < local.reliable
		decided := hasFewerLinks || p.brokenChecks > tieChecks
		if decided && !mayBeOutdated && local.isBelow(other, m.self > p.id) {
			mustYield = true
			m.yieldsTo = p.id
		}
	}

	m.link.observe(mustYield)
}

// outranksMetaLeader reports whether the metadata leader must yield because it cannot reach the local
// node.
func (m *Machine) outranksMetaLeader() bool {
	for _, p := range m.peers {
		if other, broken := m.brokenLink(p); broken && other.metaLeader {
			return other.isBelow(m.rank(), p.id > m.self)
		}
	}
	return false
}

// isCutOff reports whether the local node reaches neither a metadata leader nor, directly or through
// a peer, a cluster quorum.
func (m *Machine) isCutOff() bool {
	if m.input.MetaLeader >= 0 {
		return false
	}

	reached := []metadata.NodeID{m.self}
	for _, p := range m.peers {
		_, indirect := m.brokenLink(p)
		direct := p.member && m.reaches(p)
		if direct || indirect {
			reached = append(reached, p.id)
		}
	}
	return !metadata.IsClusterQuorum(reached, len(m.input.Members)+1, m.input.Meta)
}

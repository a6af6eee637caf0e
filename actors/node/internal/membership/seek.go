package membership

import (
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// absent counts for how many looks in a row a founder was not reached.
type absent map[metadata.NodeID]int

// seekLooks is how many looks long an address is tried.
const seekLooks = 2

// seek tries two addresses in turn of each founder that is not reached: that of the configuration,
// and the one that it registered with. Either may be out of date. After a restart the first one
// holds, and the founder may have been replaced elsewhere; or the founders were moved, and the
// metadata cannot say so before they meet.
func (m *Membership) seek(away absent) {
	i := m.here.Image()
	for _, id := range m.here.ConfiguredPeers() {
		node := i.Nodes[id]
		if node == nil || m.here.Transport.Up(id) {
			delete(away, id)
			continue
		}
		away[id]++
		switch away[id] % (2 * seekLooks) {
		case seekLooks:
			m.here.Transport.SetPeer(id, transport.Address{Control: node.Control, Bulk: node.Bulk})
		case 0:
			if a := m.here.InitialMembers[id]; !m.taken(i, a) {
				m.here.Transport.SetPeer(id, a)
			}
		}
	}
}

// taken reports whether a node that is no founder is up at an address. A founder that registered
// with it may have been moved as well, and one that is not up may have been there long ago.
func (m *Membership) taken(i *metadata.Image, a transport.Address) bool {
	for id, node := range i.Nodes {
		if _, founder := m.here.InitialMembers[id]; !founder && node.Control == a.Control && m.here.Transport.Up(id) {
			return true
		}
	}
	return false
}

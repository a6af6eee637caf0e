package nodectx

import (
	"maps"

	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/restoremark"
)

// Restores returns the data directory's restore record.
func (n *Node) Restores() (r restoremark.Record) {
	if p := n.restores.Load(); p != nil {
		r = *p
	}
	return r
}

// SetRestores publishes the result of Restores.
func (n *Node) SetRestores(r restoremark.Record) { n.restores.Store(&r) }

// IsInherited reports whether this node belongs to a restored copy that has moved, and the
// registration precedes that restore. Its addresses can lead to the original cluster.
func (n *Node) IsInherited(registration *metadata.Node) bool {
	r := n.Restores()
	learned, isLearned := r.Learned[registration.ID]
	return registration.Restores < r.MovedAt && (!isLearned || learned != registration.Control)
}

// WithoutInheritedAddresses returns an image in which the inherited registrations have neither peer
// addresses nor listeners. It does not modify i.
func (n *Node) WithoutInheritedAddresses(i *metadata.Image) *metadata.Image {
	result := i
	for id, registration := range i.Nodes {
		if !n.IsInherited(registration) {
			continue
		}

		if result == i {
			result = new(*i)
			result.Nodes = maps.Clone(i.Nodes)
		}

		// RegistryURL remains, because it protects the schemas from retention. Clients receive it
		// only together with a listener.
		hidden := *registration
		hidden.Control, hidden.Bulk, hidden.Listeners = "", "", nil
		result.Nodes[id] = &hidden
	}
	return result
}

package membership

import (
	"fmt"
	"time"

	"github.com/troupe-mq/troupe/actors/transport"
)

// The configuration of an initial member need not name the nodes that joined later, so with an
// empty disk it cannot contact them. They still ping its address, however. A node therefore listens
// for such callers before it forms a cluster. foreign.go handles those that arrive later.

// initCallerWatch creates the watch if this node could form a new cluster.
func (m *Manager) initCallerWatch() {
	if m.WatchCallers && m.HasFixedPort && m.isDiskNew() && !m.isJoinOnly() && !m.DisableBootstrap {
		m.callers = transport.NewCallerWatch(m.nodeCtx.ID, m.nodeCtx.ConfiguredPeers())
	}
}

// isDiskNew reports whether the disk has never belonged to a cluster.
func (m *Manager) isDiskNew() bool {
	id := m.nodeCtx.Identity()
	return id.BootstrapMembers == nil && id.RetiredIncarnation == 0
}

// CallerWatch returns the watch to which the transport must report, or nil. LoadIdentity must have
// returned.
func (m *Manager) CallerWatch() *transport.CallerWatch { return m.callers }

// beginListening returns the time by which the nodes of a running cluster have called this node. It
// returns the zero time if the node does not listen for them.
func (m *Manager) beginListening() time.Time {
	if m.callers == nil {
		return time.Time{}
	}

	m.nodeCtx.Log.Info("data directory is empty; listening for an existing cluster before forming a new one",
		"wait", transport.RedialWindow)
	return m.nodeCtx.Now().Add(transport.RedialWindow)
}

func (m *Manager) errCalledAsMember(c *transport.Caller) error {
	return fmt.Errorf("cannot form a new cluster: the data directory %s is empty, but node %d at %q expects "+
		"member %d of its cluster at this address: check data.dir, its mount, node.id and peers; if the data is lost, "+
		"run troupe cluster replace %[4]d on that cluster, then start this node with %[3]q in join; for a separate "+
		"cluster, stop node %[2]d if it is obsolete, or use another control address",
		m.Dir, c.Node, c.Address, c.Expected)
}

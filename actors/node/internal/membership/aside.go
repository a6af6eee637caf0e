package membership

import (
	"fmt"
	"time"

	"github.com/troupe-mq/troupe/actors/node/internal/nodectx"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/diskspace"
)

// A store that is damaged so that nothing can be said of what it held is set aside, and the node
// goes on as one with an empty disk: what the cluster can do without is replaced, and what it
// cannot is waited for. docs/adr, An unreadable store is set aside.

// keeps tells why a store that cannot be read may not be set aside without the operator; empty if
// it may. join is as in Options.
func keeps(here *nodectx.Node, join []string, u *storage.UnreadableError) string {
	switch {
	case !u.HasNode:
		return "whose it was cannot be told, for the file NODE in it is missing, damaged, or of a newer version"
	case u.Node.NodeID != here.ID:
		return fmt.Sprintf("it belongs to node %d, but this node is %d: check node.id and the directory", u.Node.NodeID, here.ID)
	case len(join) == 0 && len(here.InitialMembers) < 2:
		return "there is no other node to ask for what it held; if there is a cluster, name one of its nodes (join)"
	}
	return ""
}

// givenUp is the record that a node begins anew with, whose disk gave itself up. Of an incarnation
// that was never let in the cluster knows nothing: then it is the one before.
func givenUp(held storage.Node, incarnation uint64) storage.Node {
	gave := held.Incarnation
	if held.BootstrapMembers == nil && held.RetiredIncarnation != 0 {
		gave = held.RetiredIncarnation
	}
	return storage.Node{NodeID: held.NodeID, Incarnation: incarnation, RetiredIncarnation: gave, Peers: held.Peers}
}

// SetAside puts an empty store in the place of one in dir that cannot be read, by replace, which
// returns what that one is called now. join is as in Options.
func SetAside(here *nodectx.Node, dir string, join []string, u *storage.UnreadableError, replace func(begin storage.Node) (string, error)) error {
	if why := keeps(here, join, u); why != "" {
		return fmt.Errorf("%w; the store is not set aside: %s. Restore it, or have the cluster declare it lost (troupe cluster replace %d) and start with an empty directory", u, why, here.ID)
	}
	where, err := replace(givenUp(u.Node, newIncarnation()))
	if err != nil {
		return fmt.Errorf("%w; and the store could not be set aside: %w", u, err)
	}
	here.Log.Error("the store of this node is damaged: it was set aside, nothing of it is used any more, and the node joins the cluster as one with an empty disk",
		"dir", dir, "moved_to", where, "error", u.Cause)
	return nil
}

// noticeTime is how long a node that gave its disk up waits before it asks to be let in: leaders
// that lost more followers than they can lose notice it meanwhile.
const noticeTime = 2 * time.Second

const damagedEvery = 5 * time.Second // between two looks at the stores that were set aside

// DropDamagedStores deletes the stores that were set aside, one after the other, when they are not
// worth their room any more.
func (m *Membership) DropDamagedStores() {
	k, ok := m.Disk.(storage.QuarantineManager)
	if !ok {
		return
	}
	m.here.Every(damagedEvery, func(time.Time) {
		admitted := m.here.Identity().BootstrapMembers != nil
		for _, e := range expendable(k.QuarantinedStores(), admitted, m.Space.Own() == diskspace.Ample, m.Disk.DiskSpace().Free) {
			m.here.Log.Warn("a damaged store that was set aside is deleted", "dir", e.Dir, "bytes", e.Bytes, "cause", e.Cause)
			if err := k.DeleteQuarantined(e); err != nil {
				m.here.Log.Warn("it could not be deleted", "dir", e.Dir, "error", err)
			}
		}
	})
}

// expendable tells which of the stores that were set aside may be deleted: none before the cluster
// has let the node in, which it does when it can do without what they held; then all but the
// newest, and that one, too, when the disk is not ample, or less than twice of what it takes is
// free.
func expendable(all []storage.QuarantinedStore, admitted, ample bool, free int64) []storage.QuarantinedStore {
	switch {
	case !admitted || len(all) == 0:
		return nil
	case !ample || free < 2*all[len(all)-1].Bytes:
		return all
	}
	return all[:len(all)-1]
}

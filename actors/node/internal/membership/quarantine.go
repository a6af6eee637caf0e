package membership

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/diskspace"
)

// An unreadable store is quarantined and the node continues with an empty disk. Its replicas are
// replaced if the cluster does not need their data; otherwise the node waits. See ADR 10.

// quarantineBlocker returns the reason why an unreadable store must not be quarantined
// automatically, or "" if it may be. join is Options.Join.
func quarantineBlocker(nodeCtx *nodectx.Node, join []string, u *storage.UnreadableError) string {
	switch {
	case !u.HasNode:
		return "its owner is unknown because its NODE file is missing or corrupt"
	case u.Node.NodeID != nodeCtx.ID:
		return fmt.Sprintf("it belongs to node %d, but this node is %d: check node.id and the directory",
			u.Node.NodeID, nodeCtx.ID)
	case len(join) == 0 && len(nodeCtx.InitialMembers) < 2:
		return "no other node is configured to rebuild from; if a cluster exists, specify one of its nodes (join)"
	}
	return ""
}

// retiredNodeRecord returns the node record to use after retiring a disk. If the old incarnation
// was never admitted, the cluster does not know it, so the previously retired incarnation is
// carried over.
func retiredNodeRecord(old storage.Node, incarnation uint64) storage.Node {
	retired := old.Incarnation
	if old.BootstrapMembers == nil && old.RetiredIncarnation != 0 {
		retired = old.RetiredIncarnation
	}
	return storage.Node{
		NodeID:             old.NodeID,
		Incarnation:        incarnation,
		RetiredIncarnation: retired,
		Peers:              old.Peers,
	}
}

// QuarantineStore replaces the unreadable store in dir with an empty store by calling replace,
// which returns the old store's new path. join is Options.Join.
func QuarantineStore(
	nodeCtx *nodectx.Node, dir string, join []string, u *storage.UnreadableError,
	replace func(initial storage.Node) (string, error),
) error {
	if reason := quarantineBlocker(nodeCtx, join, u); reason != "" {
		return fmt.Errorf("%w; the store was not quarantined: %s. Restore it, recover its intact records "+
			"(troupe salvage), or declare it lost (troupe cluster replace %d) and start with an empty directory",
			u, reason, nodeCtx.ID)
	}

	path, err := replace(retiredNodeRecord(u.Node, actors.Random()))
	if err != nil {
		return fmt.Errorf("%w; failed to quarantine the store: %w", u, err)
	}
	nodeCtx.Log.Error("quarantined corrupt store; rejoining the cluster with an empty disk",
		"dir", dir, "moved_to", path, "error", u.Cause, "event", "store.quarantined")
	return nil
}

// DisplaceStore completes the Displacement that an earlier release has recorded. replace sets the
// closed store aside, and returns its new path.
func DisplaceStore(
	nodeCtx *nodectx.Node, id storage.Node, replace func(cause error, initial storage.Node) (string, error),
) error {
	// The record of the rolled-back peer would separate this node from it.
	initial := retiredNodeRecord(id, actors.Random())
	initial.Peers = nil

	// The first line appears in the status.
	cause := fmt.Errorf("%w after the data directory of node %d was rolled back\n\n%s",
		storage.ErrDisplaced, id.Displacement.RolledBack, strings.Join(id.Displacement.Losses, "\n"))
	path, err := replace(cause, initial)
	if err != nil {
		return fmt.Errorf("set the displaced store aside: %w", err)
	}

	nodeCtx.Log.Error("set the displaced store aside; rejoining the cluster with an empty disk",
		"moved_to", path, "event", "store.displaced")
	return nil
}

// rejoinDelay is the wait before a node with a retired or lost disk requests to join. It lets
// leaders detect that they have lost their quorum.
const rejoinDelay = 2 * time.Second

const quarantineCheckInterval = 5 * time.Second // interval of PruneQuarantinedStores

// PruneQuarantinedStores periodically deletes the stores selected by deletableStores, until the
// node stops.
func (m *Manager) PruneQuarantinedStores() {
	quarantine, ok := m.Disk.(storage.QuarantineManager)
	if !ok {
		return
	}

	m.nodeCtx.Every(quarantineCheckInterval, func(now time.Time) {
		isDisplaced := func(s storage.QuarantinedStore) bool { return s.Displaced }
		all := slices.DeleteFunc(quarantine.QuarantinedStores(), isDisplaced)
		admitted := m.nodeCtx.Identity().BootstrapMembers != nil
		mayRetain := m.Space.LocalLevel() == diskspace.OK && !isErasureDue(all, now, m.ErasureDeadline)

		for _, store := range deletableStores(all, admitted, mayRetain, m.Disk.DiskSpace().Free) {
			m.nodeCtx.Log.Warn("deleting quarantined store",
				"dir", store.Dir, "bytes", store.Bytes, "cause", store.Cause)
			if err := quarantine.DeleteQuarantined(store); err != nil {
				m.nodeCtx.Log.Warn("failed to delete quarantined store", "dir", store.Dir, "error", err)
			}
		}
	})
}

// isErasureDue reports whether the newest store was quarantined at least half the erasure deadline
// ago. Its deleted records may have used the other half before the quarantine.
func isErasureDue(all []storage.QuarantinedStore, now time.Time, deadline time.Duration) bool {
	if len(all) == 0 || deadline <= 0 {
		return false
	}
	newest := all[len(all)-1]
	return now.Sub(newest.At) >= deadline/2
}

// deletableStores returns the quarantined stores that may be deleted. All are retained until the
// node is admitted, which shows that the cluster does not need their data. Then only the newest is
// retained, and only while mayRetain is set and at least twice its size is free.
func deletableStores(all []storage.QuarantinedStore, admitted, mayRetain bool, free int64) []storage.QuarantinedStore {
	switch {
	case !admitted || len(all) == 0:
		return nil
	case !mayRetain || free < 2*all[len(all)-1].Bytes:
		return all
	}
	return all[:len(all)-1]
}

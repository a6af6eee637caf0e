package membership

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// A rolled-back disk that was used can have elected leaders and acknowledged writes together with
// nodes that missed its later state. Raft cannot merge the two histories: it would truncate
// acknowledged entries, or take different entries with the same index and term for equal. Only the
// operator knows which history matters, so nodes that have seen different ones exchange nothing and
// discard nothing until the disks of one side are declared lost (ADR 10).

var errSeparated = errors.New("the nodes have seen different histories of a data directory")

// checkHistories returns errSeparated if a peer has seen another history than this node. address is
// the peer's control address, or empty if it is unknown. remote holds the peer's records.
func (m *Manager) checkHistories(peer storage.Disk, address string, remote runRecords) error {
	separations := m.nodeCtx.Identity().Separations
	if slices.ContainsFunc(separations, func(s storage.Separation) bool { return s.Peer == peer && !s.LogsAgreed() }) {
		return errSeparated
	}

	// If an earlier release found the logs to agree, the cluster has continued without that disk.
	local := m.knownRuns()
	for _, s := range separations {
		switch {
		case !s.LogsAgreed():
		case s.RolledBack == peer:
			return m.separate(peer, address, peer)
		case s.RolledBack.Incarnation == local[s.RolledBack.Node].Latest.Incarnation:
			delete(local, s.RolledBack.Node)
		}
	}

	if rolledBack, isForked := findFork(local, remote); isForked {
		return m.separate(peer, address, rolledBack)
	}
	return nil
}

// separate stops the exchange with a peer permanently, and returns errSeparated. The decision is
// persisted, because its evidence ends when the rolled-back disk is replaced or restarts too often.
func (m *Manager) separate(peer storage.Disk, address string, rolledBack storage.Disk) error {
	// Such a run can belong to a copy of the cluster. The separation would also apply to the member,
	// which has the same incarnation.
	if address != "" && m.isAtUnregisteredAddress(peer.Node, address) {
		if m.waitLog.Allow(m.nodeCtx.Now(), "other history", copyLogInterval) {
			m.nodeCtx.Log.Warn("ignoring a process at an unregistered address that has seen another history of a "+
				"data directory", "peer", peer.Node, "address", address, "rolled_back", rolledBack.Node)
		}
		return errSeparated
	}

	m.identified.Set(peer.Node, false)
	m.verified.Set(peer.Node, false)
	m.nodeCtx.Log.Error("peer has seen another history of a rolled-back data directory; not exchanging messages "+
		"with it: see troupe cluster status", "peer", peer.Node, "rolled_back", rolledBack.Node, "event", "log.diverged")

	err := m.updateRecord(func(id *storage.Node) {
		isSameNode := func(s storage.Separation) bool { return s.Peer.Node == peer.Node }
		others := slices.DeleteFunc(slices.Clone(id.Separations), isSameNode)
		id.Separations = append(others, storage.Separation{Peer: peer, RolledBack: rolledBack, Conflict: "not compared"})
	})
	if err != nil {
		m.nodeCtx.FatalUnlessStopping(err)
	}
	return errSeparated
}

// Divergences describes this node's separations and displaced stores.
func (m *Manager) Divergences() (all []clusterhealth.Condition) {
	if separations := m.nodeCtx.Separations(); len(separations) > 0 {
		all = append(all, clusterhealth.Condition{
			Kind: clusterhealth.HistoryDiverged, Detail: m.describeSides(separations),
		})
	}

	for _, store := range storage.QuarantinedStores(m.Disk) {
		if store.Displaced {
			summary, _, _ := strings.Cut(store.Cause, "\n")
			all = append(all, clusterhealth.Condition{
				Kind: clusterhealth.HistoryDiverged,
				MS:   m.nodeCtx.Now().Sub(store.At).Milliseconds(),
				Detail: fmt.Sprintf("%s; export them with troupe salvage --dir %s, and then delete that directory",
					summary, store.Dir),
			})
		}
	}
	return all
}

// describeSides lists the nodes of both histories, and the steps that keep either one.
func (m *Manager) describeSides(separations []storage.Separation) string {
	image := m.nodeCtx.Image()
	var own, other, unknown []metadata.NodeID
	for _, n := range slices.Sorted(maps.Keys(image.Nodes)) {
		switch {
		case slices.ContainsFunc(separations, func(s storage.Separation) bool { return s.Peer.Node == n }):
			other = append(other, n)
		case n == m.nodeCtx.ID || m.verified.Has(n):
			own = append(own, n)
		case !image.IsRetired(n, image.Nodes[n].Incarnation):
			unknown = append(unknown, n)
		}
	}

	rolledBack := separations[0].RolledBack.Node
	text := fmt.Sprintf("at least node %d was started on an old copy of its data directory, so nodes %v and nodes %v "+
		"have different histories. The side of node %d lacks the writes between the copy and that start, and the "+
		"other side lacks all later writes. ", rolledBack, own, other, rolledBack)
	if len(unknown) > 0 {
		text += fmt.Sprintf("The side of nodes %v is unknown: start them first, or these steps discard them too. ", unknown)
	}
	return text + describeKeeping(image, own, slices.Concat(other, unknown)) + ". " +
		describeKeeping(image, other, slices.Concat(own, unknown))
}

// describeKeeping returns the steps that continue the cluster with one side.
func describeKeeping(image *metadata.Image, kept, discarded []metadata.NodeID) string {
	var ids, replacements []string
	for _, n := range discarded {
		ids = append(ids, fmt.Sprint(n))
		replacements = append(replacements, fmt.Sprintf("`troupe cluster replace %d`", n))
	}

	voters := image.Meta.CurrentVoters()
	isMissing := func(r metadata.Replica) bool { return !slices.Contains(kept, r.Node) }
	keptVoters := slices.DeleteFunc(slices.Clone(voters), isMissing)

	quorum, commands := "without", "`troupe cluster recover --lost "+strings.Join(ids, ",")+"`"
	if len(keptVoters) > len(voters)/2 {
		quorum, commands = "with", strings.Join(replacements, " and ")
	}
	return fmt.Sprintf("To keep nodes %v (%s a metadata quorum): stop nodes %v, move their data directories aside, "+
		"run %s, and start them with empty ones", kept, quorum, discarded, commands)
}

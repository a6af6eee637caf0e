package membership

import (
	"maps"
	"slices"

	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// A rolled-back disk passes its check if every peer that knows its later state is unreachable. Its
// latest run alone does not reveal that afterwards, because it can restart with a higher number and
// version. Each node therefore records the runs in which it exchanged Raft messages, and its peers
// persist and relay that history before they accept a message.
//
// A run enters the history only after a peer has accepted it. A rollback that is detected before
// then has left no trace on any node, so the disk can be rebuilt.

// maxHistoryRuns limits the restarts after which a rollback is certain to remain detectable.
const maxHistoryRuns = 8

// runRecord is one node's knowledge of a disk.
type runRecord struct {
	Latest  storage.Run        `json:"Latest"` // zero for the node's own disk
	History []storage.RunStart `json:"History,omitempty"`
}

// runRecords holds the records of a node and of its peers.
type runRecords map[metadata.NodeID]runRecord

// contradicts reports whether a run neither precedes nor continues the recorded state.
func (r runRecord) contradicts(run storage.RunStart) bool {
	isSameRun := func(other storage.RunStart) bool { return other.ID == run.ID }
	if slices.ContainsFunc(r.History, isSameRun) {
		return false
	}

	// An earlier run is known to be foreign only if the history would have listed it.
	isCovered := len(r.History) > 0 &&
		r.History[0].Number <= run.Number && run.Number <= r.History[len(r.History)-1].Number
	if run.Number < r.Latest.Number && !isCovered {
		return false
	}
	return detectRollback(r.Latest, runReport{Run: run.Run, InitialVersion: run.DurableVersion}) != nil
}

// findFork returns a disk of which two nodes have seen different histories. It can belong to one of
// them. Both get the same result, so either may know the later state.
func findFork(local, remote runRecords) (storage.Disk, bool) {
	for _, n := range slices.Sorted(maps.Keys(local)) {
		a, b := local[n], remote[n]
		if slices.ContainsFunc(b.History, a.contradicts) {
			return storage.Disk{Node: n, Incarnation: a.Latest.Incarnation}, true
		}
		if slices.ContainsFunc(a.History, b.contradicts) {
			return storage.Disk{Node: n, Incarnation: b.Latest.Incarnation}, true
		}
	}
	return storage.Disk{}, false
}

// knownRuns returns this node's records.
func (m *Manager) knownRuns() runRecords {
	id := m.nodeCtx.Identity()
	progress := m.peerRuns.snapshot()

	all := runRecords{m.nodeCtx.ID: {History: id.Histories[m.nodeCtx.ID]}}
	for peer, run := range id.Peers {
		if progress[peer].ID == run.ID {
			run = progress[peer]
		}
		all[peer] = runRecord{Latest: run, History: id.Histories[peer]}
	}
	return all
}

func endsWithRun(history []storage.RunStart, runID uint64) bool {
	return len(history) > 0 && history[len(history)-1].ID == runID
}

func setHistory(id *storage.Node, n metadata.NodeID, history []storage.RunStart) {
	histories := make(map[metadata.NodeID][]storage.RunStart, len(id.Histories)+1)
	maps.Copy(histories, id.Histories)
	histories[n] = history
	id.Histories = histories
}

// adoptRecords adopts the later records of an accepted peer, including that of its own run. A node
// that has missed both histories of a disk thus joins the first side to connect. Otherwise, it
// would carry the entries of one side to the other.
func (m *Manager) adoptRecords(peer metadata.NodeID, run storage.Run, remote runRecords) error {
	local := m.knownRuns()
	newRuns := make(runRecords)
	hasUnreportedProgress := false
	for n, record := range remote {
		if n == peer {
			record.Latest = run
		}
		known, latest := local[n].Latest, record.Latest

		// Incarnations have no order, so only a node itself can introduce its next disk.
		isNewDisk := known.Incarnation != latest.Incarnation && (n == peer || known.ID == 0)
		isLaterRun := known.Incarnation == latest.Incarnation && known.Number < latest.Number
		lacksHistory := known.ID == latest.ID && !endsWithRun(local[n].History, latest.ID)
		switch {
		case n == m.nodeCtx.ID || !endsWithRun(record.History, latest.ID): // An unused run is no evidence.
		case isNewDisk, isLaterRun, lacksHistory:
			newRuns[n] = record
		case known.ID == latest.ID && known.DurableVersion < latest.DurableVersion:
			// The progress of a connected node is persisted with its reports, so that a slow disk
			// does not delay a reconnection.
			m.peerRuns.recordProgress(n, latest)
			hasUnreportedProgress = hasUnreportedProgress || n != peer && !m.nodeCtx.Transport.Up(n)
		}
	}
	if len(newRuns) == 0 && !hasUnreportedProgress {
		return nil
	}

	return m.updateRecord(func(id *storage.Node) {
		for n, record := range newRuns {
			m.peerRuns.record(n, record.Latest)
			setHistory(id, n, record.History)
		}

		// A separation concerns a disk, so it ends when the peer has another.
		isReplaced := func(s storage.Separation) bool {
			return s.Peer.Node == peer && s.Peer.Incarnation != run.Incarnation
		}
		id.Separations = slices.DeleteFunc(slices.Clone(id.Separations), isReplaced)
	})
}

// isRunInHistory reports whether a node record's own history ends with its run.
func isRunInHistory(id *storage.Node) bool { return endsWithRun(id.Histories[id.NodeID], id.Run.ID) }

// persistOwnRun adds the current run to this node's history.
func (m *Manager) persistOwnRun() error {
	return m.updateRecord(func(id *storage.Node) {
		if isRunInHistory(id) {
			return // by a concurrent verification
		}

		h := append(slices.Clone(id.Histories[id.NodeID]), storage.RunStart{Run: id.Run})
		setHistory(id, id.NodeID, h[max(0, len(h)-maxHistoryRuns):])
	})
}

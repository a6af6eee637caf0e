package membership

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/actors/node/internal/replicamgr"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/diskspace"
)

// A disk that is replaced by an older copy is internally consistent, but lacks writes that its
// replicas acknowledged, and they would vote as if those writes had never happened. To detect this,
// nodes record each other's store versions. A starting node requests a rollback check from its
// peers before it uses its data, and two nodes exchange Raft messages only after checking each
// other.

// runReport describes a node's current run.
type runReport struct {
	storage.Run           // DurableVersion is the current store version
	InitialVersion uint64 `json:"InitialVersion"` // store version at the start of the run
}

func (r runReport) disk(n metadata.NodeID) storage.Disk {
	return storage.Disk{Node: n, Incarnation: r.Incarnation}
}

// runCheckRequest is the request of runCheckRPC.
type runCheckRequest struct {
	Report   runReport  `json:"Report"`
	Control  string     `json:"Control"` // the caller's advertised control address
	Known    runRecords `json:"Known,omitempty"`
	Restores uint64     `json:"Restores,omitempty"` // see handshake
}

// runCheckResponse is the response of runCheckRPC.
type runCheckResponse struct {
	RunID          uint64    `json:"RunID"`                    // the run that was checked
	RollbackReason string    `json:"RollbackReason,omitempty"` // empty if no rollback was detected
	Responder      runReport `json:"Responder"`                // the responder's own run
	Control        string    `json:"Control,omitempty"`        // the responder's advertised control address
	// The run of a clone is neither checked nor recorded.
	Verdict cloneVerdict `json:"Verdict,omitzero"`
	// Deferred means that the run is not rejected, but may not exchange Raft messages with the
	// responder. See checkMovedRun and divergence.go.
	Deferred bool `json:"Deferred,omitempty"`
	// Known holds the responder's records.
	Known *runRecords `json:"Known,omitempty"`
}

// detectRollback returns an error if the report shows a disk that is older than the known run.
// Delayed reports of the same run are accepted.
func detectRollback(known storage.Run, report runReport) error {
	// A copy from before the known run starts with a run number that was already used. A copy that
	// was taken during the known run starts with the next number, like a normal restart, so only
	// its store version reveals it.
	switch {
	case known.Incarnation != report.Incarnation || known.ID == report.ID:
		return nil // another disk, or the same run
	case report.Number <= known.Number:
		return fmt.Errorf("the data directory reports run number %d, but run number %d was already observed",
			report.Number, known.Number)
	case report.InitialVersion < known.DurableVersion:
		return fmt.Errorf(
			"the data directory was at version %d when the node started, but version %d was already observed",
			report.InitialVersion, known.DurableVersion)
	}
	return nil
}

// peerRuns holds the latest runs of the peers.
type peerRuns struct {
	mu sync.Mutex
	// runs holds the last run of each peer's history, with its highest known version.
	runs map[metadata.NodeID]storage.Run
	// accepted holds the last run that passed its check. It is neither persisted nor relayed,
	// because another peer can still reject it, and it would then look like a second history.
	accepted map[metadata.NodeID]storage.Run
}

// check checks a report for rollback.
func (r *peerRuns) check(n metadata.NodeID, report runReport) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return cmp.Or(detectRollback(r.runs[n], report), detectRollback(r.accepted[n], report))
}

// accept makes a checked run the current run of node n.
func (r *peerRuns) accept(n metadata.NodeID, run storage.Run) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.accepted[n] = run
}

// current returns the latest accepted run of node n.
func (r *peerRuns) current(n metadata.NodeID) storage.Run {
	r.mu.Lock()
	defer r.mu.Unlock()
	return cmp.Or(r.accepted[n], r.runs[n])
}

// isCurrent reports whether runID is the latest accepted run of node n.
func (r *peerRuns) isCurrent(n metadata.NodeID, runID uint64) bool { return r.current(n).ID == runID }

// record sets the last run of a peer's history.
func (r *peerRuns) record(n metadata.NodeID, run storage.Run) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if known := r.runs[n]; known.Incarnation == run.Incarnation {
		run.DurableVersion = max(run.DurableVersion, known.DurableVersion)
	}
	r.runs[n] = run
}

// recordProgress raises the store version of a recorded run and ignores other runs.
func (r *peerRuns) recordProgress(n metadata.NodeID, run storage.Run) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if known := r.runs[n]; known.ID == run.ID && known.DurableVersion < run.DurableVersion {
		r.runs[n] = run
	}
}

func (r *peerRuns) snapshot() map[metadata.NodeID]storage.Run {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.runs)
}

// assignNextRun gives the node record the next run number and a new run ID, so that peers can detect
// a rollback of the data directory. The caller persists the record.
func (m *Manager) assignNextRun(id *storage.Node) {
	if id.Run.Incarnation != id.Incarnation {
		id.Run = storage.Run{Incarnation: id.Incarnation}
	}
	id.Run.Number++
	id.Run.ID = actors.Random()
	id.Run.DurableVersion = m.Disk.DurableVersion()
}

// newRunReport returns the report for this node's current run.
func (m *Manager) newRunReport() runReport {
	run := m.nodeCtx.Identity().Run
	initialVersion := run.DurableVersion
	run.DurableVersion = m.Disk.DurableVersion()
	return runReport{Run: run, InitialVersion: initialVersion}
}

// RunReportKind is the wire name of the one-way runReport notification.
const RunReportKind = "rollback-check"

// HandleRunReport decodes and records a peer's periodic run report.
func (m *Manager) HandleRunReport(from metadata.NodeID, body []byte) error {
	var report runReport
	if err := json.Unmarshal(body, &report); err != nil {
		return err
	}
	m.peerRuns.recordProgress(from, report.Run)
	return nil
}

// updateRecord applies change to the node record and persists it together with the peers' runs.
func (m *Manager) updateRecord(change func(*storage.Node)) error {
	m.recordMu.Lock()
	defer m.recordMu.Unlock()

	id := *m.nodeCtx.Identity()
	change(&id)
	id.Peers = m.peerRuns.snapshot()

	version := m.noteOtherWritesLocked()
	if err := m.Disk.WriteNode(id); err != nil {
		return fmt.Errorf("write the node's record: %w", err)
	}

	// The write of the record must not count as another write in shouldPersistPeerRuns.
	m.recordVersion = version + 1
	m.nodeCtx.SetIdentity(&id)
	return nil
}

// SaveScrubProgress persists p in the node record, unless the disk is full. A failure is fatal.
func (m *Manager) SaveScrubProgress(p storage.ScrubProgress) {
	if m.Space.LocalLevel() == diskspace.Full {
		return
	}
	if err := m.updateRecord(func(n *storage.Node) { n.Scrub = p }); err != nil {
		m.nodeCtx.FatalUnlessStopping(err)
	}
}

// MarkIDsSkipped waits until the metadata has skipped IDs after a full restore, and persists that.
func (m *Manager) MarkIDsSkipped() {
	if m.nodeCtx.Wait(actors.Forever, m.Metadata.IDsSkipped(), m.nodeCtx.Stopping) != 0 {
		return
	}
	if err := m.updateRecord(func(id *storage.Node) { id.Rewound = false }); err != nil {
		m.nodeCtx.FatalUnlessStopping(err)
	}
}

// RewriteRecord persists the node record with the peers' latest runs. A failure is fatal.
func (m *Manager) RewriteRecord() {
	if err := m.updateRecord(func(*storage.Node) {}); err != nil {
		m.nodeCtx.FatalUnlessStopping(err)
	}
}

// handleRunCheck serves runCheckRPC.
func (m *Manager) handleRunCheck(from metadata.NodeID, req runCheckRequest, reply func(runCheckResponse, error)) {
	if !m.nodeCtx.StartTask(func() { reply(m.checkPeerRun(from, req)) }) {
		reply(runCheckResponse{}, nodectx.ErrStopping)
	}
}

// checkPeerRun checks that a peer's disk is neither cloned nor rolled back, and that both nodes
// have seen the same histories.
func (m *Manager) checkPeerRun(from metadata.NodeID, req runCheckRequest) (runCheckResponse, error) {
	if err := m.checkSameCopy(from, req.Control, req.Restores); err != nil {
		return runCheckResponse{}, err
	}

	resp := runCheckResponse{
		RunID: req.Report.ID, Responder: m.newRunReport(), Control: m.nodeCtx.Registration().Control,
		Known: new(m.knownRuns()),
	}

	// If the clone's run were recorded, the member's own run would appear to be rolled back.
	resp.Verdict = m.detectClone(from, req.Report.Incarnation, req.Report.ID)

	var rollback, err error
	switch {
	case resp.Verdict.Clone:
	case m.isMovedRun(from, req):
		err = m.checkHistories(req.Report.disk(from), req.Control, req.Known)
		if err == nil {
			resp.Verdict, rollback = m.checkMovedRun(from, req.Report)
			resp.Deferred = !resp.Verdict.Clone && rollback == nil
		}
	default:
		rollback, err = m.acceptRun(from, req.Control, req.Report, req.Known)
	}

	switch {
	case errors.Is(err, errSeparated):
		resp.Deferred = true
		return resp, nil
	case resp.Verdict.Clone:
		m.nodeCtx.Log.Warn("rejected a second process with the data directory of a running peer", "peer", from)
	case rollback != nil:
		m.nodeCtx.Log.Error("peer's data directory was rolled back; not exchanging messages with it",
			"peer", from, "error", rollback)
		resp.RollbackReason = rollback.Error()
		m.rolledBack.Set(from, true)
	}
	return resp, err
}

// acceptRun checks a peer's run and records, and adopts them. rollback is the evidence, if any,
// that the run is rolled back and has not been used. err is errSeparated or a fatal write error.
func (m *Manager) acceptRun(
	peer metadata.NodeID, address string, report runReport, remote runRecords,
) (rollback, err error) {
	m.acceptMu.Lock()
	defer m.acceptMu.Unlock()

	if err := m.checkHistories(report.disk(peer), address, remote); err != nil {
		return nil, err
	}
	if rollback := m.peerRuns.check(peer, report); rollback != nil {
		return rollback, nil
	}
	m.peerRuns.accept(peer, report.Run)

	// The peer starts to acknowledge writes after its check. If its run were only in memory, a
	// power loss in the whole cluster would erase the evidence of a later rollback.
	err = m.adoptRecords(peer, report.Run, remote)
	if err != nil {
		m.nodeCtx.FatalUnlessStopping(err)
	}
	return nil, err
}

// runCheckRPC requests a rollback check of the caller's disk.
var runCheckRPC = rpc.Method[runCheckRequest, runCheckResponse]{Name: "rollback-check", AllowUnverified: true}

var errRunDeferred = errors.New(
	"the peer has not connected to this node's new address yet, or has seen another history")

// checkRun performs a mutual rollback check with a peer. rollback is the peer's evidence, if any,
// that the local disk was rolled back. On error, the nodes must not exchange Raft messages yet. If
// the local disk is a clone, the node fails.
func (m *Manager) checkRun(peer metadata.NodeID) (rollback string, err error) {
	ctx, end := m.handshakeTimeouts.Begin(m.nodeCtx.Context, m.nodeCtx, peer, handshakeTimeout)
	defer end()

	self := m.nodeCtx.Registration()
	req := runCheckRequest{
		Report: m.newRunReport(), Control: self.Control, Known: m.knownRuns(), Restores: self.Restores,
	}
	resp, err := runCheckRPC.Call(ctx, m.nodeCtx.Transport, peer, req)
	if err != nil {
		return "", err
	}

	// ignore a result for the run before the disk was retired
	isCurrentRun := resp.RunID == m.nodeCtx.Identity().Run.ID
	if resp.Verdict.Clone {
		err := m.newCloneError(resp.Verdict)
		if isCurrentRun {
			m.nodeCtx.FatalUnlessStopping(err)
		}
		return "", err
	}

	known := *cmp.Or(resp.Known, &runRecords{})
	if resp.RollbackReason != "" && isCurrentRun {
		// Another peer may have accepted this run since the request. The disk is then in use, and
		// must not be retired.
		if err := m.checkHistories(resp.Responder.disk(peer), resp.Control, known); err != nil {
			return "", err
		}
		return resp.RollbackReason, nil
	}
	if !resp.Deferred {
		m.runAccepted.Store(true)
	}

	// The responder is accepted even if it defers this run, or two moved nodes would wait for each
	// other forever.
	peerRollback, err := m.acceptRun(peer, resp.Control, resp.Responder, known)
	if resp.Deferred {
		return "", cmp.Or(err, peerRollback, errRunDeferred)
	}
	return "", cmp.Or(err, peerRollback)
}

const (
	// Timeout of the startup check. A peer that does not respond performs its check later, during
	// verification.
	rollbackCheckTimeout = time.Second
	runReportInterval    = time.Second // interval between store version reports
)

// checkRollback requests a rollback check from all known peers before the disk is used. If a peer
// has seen a newer state, the disk is retired and the node continues as if it were empty.
func (m *Manager) checkRollback() error {
	pending := m.startupPeers()
	deadline := m.nodeCtx.Now().Add(rollbackCheckTimeout)
	for len(pending) > 0 && m.nodeCtx.Now().Before(deadline) {
		connChanged := m.nodeCtx.PeerConnChanged.Changed()
		rollbacks := make([]string, len(pending))
		checked := make([]bool, len(pending))
		var calls []func()
		for i, peer := range pending {
			calls = append(calls, func() {
				rollback, err := m.checkRun(peer)
				rollbacks[i] = rollback
				checked[i] = err == nil
			})
		}
		actors.RunConcurrently(m.nodeCtx, calls...)

		var retry []metadata.NodeID
		for i, peer := range pending {
			if rollbacks[i] != "" {
				return m.retireDisk(peer, rollbacks[i])
			}
			if !checked[i] {
				retry = append(retry, peer)
			}
		}

		pending = retry
		if len(pending) > 0 && m.nodeCtx.Wait(handshakeRetryInterval, connChanged, m.nodeCtx.Stopping) == 1 {
			return nil
		}
	}
	return nil
}

// startupPeers connects to and returns the peers known before the metadata is open, from the
// configuration and the stored metadata.
func (m *Manager) startupPeers() []metadata.NodeID {
	nodes := m.startupNodes()
	isAbsent := func(id metadata.NodeID) bool { return nodes[id] == nil && len(nodes) > 0 }
	peers := slices.DeleteFunc(m.nodeCtx.ConfiguredPeers(), isAbsent)

	for _, id := range slices.Sorted(maps.Keys(nodes)) {
		if id == m.nodeCtx.ID || slices.Contains(peers, id) || m.nodeCtx.IsInherited(nodes[id]) {
			continue
		}
		m.connectToRegistered(nodes[id])
		peers = append(peers, id)
	}
	return peers
}

// retireDisk switches to a new incarnation and stops using the disk's data. The data is retained
// until the cluster admits the node, which shows that it is not needed. If all disks were restored
// from backups taken at different times, all but the newest are retired, and they may hold the only
// copy of some data.
func (m *Manager) retireDisk(peer metadata.NodeID, rollback string) error {
	m.nodeCtx.Log.Error("data directory was rolled back; retiring it and rejoining with an empty disk once "+
		"the cluster does not need its data",
		"dir", m.Dir, "peer", peer, "error", rollback)
	return m.updateRecord(func(id *storage.Node) {
		initialMembers := id.BootstrapMembers
		*id = retiredNodeRecord(*id, actors.Random())
		id.RetiredBootstrapMembers = initialMembers
		m.assignNextRun(id)
	})
}

// SeesRollback reports whether rolled-back disks may have cost the cluster its quorum: this node
// has rejected a peer's disk, or has retired its own and a member without a quorum defers its
// admission.
func (m *Manager) SeesRollback() bool {
	if m.isDiskRetired() {
		return m.joinLacksQuorum.Load()
	}
	return slices.ContainsFunc(m.nodeCtx.Peers(), m.rolledBack.Has)
}

// isDiskRetired reports whether the node has retired its disk and has not been readmitted. It uses
// no stored replica in that state.
func (m *Manager) isDiskRetired() bool {
	id := m.nodeCtx.Identity()
	return id.RetiredIncarnation != 0 && id.BootstrapMembers == nil
}

// quarantineAllExcept permanently quarantines the replicas of a retired disk after readmission.
// except is the newly assigned metadata replica, which exists if the process crashed just after
// creating it. Replica IDs are never reused, so it cannot be an old replica.
func (m *Manager) quarantineAllExcept(except storage.ReplicaID) error {
	states, err := m.Disk.Replicas()
	if err != nil {
		return err
	}

	var all []storage.Append
	for _, s := range states {
		if s.Replica != except {
			all = append(all, storage.Append{
				State: storage.State{RaftGroup: s.RaftGroup, Replica: s.Replica}, Quarantine: true,
			})
		}
	}
	replicamgr.Write(m.nodeCtx, m.Writer, all)
	return nil
}

// errRolledBack fails a node whose rollback was detected by a peer that was unreachable at startup.
// The disk is retired first, so that the next start succeeds.
var errRolledBack = errors.New(
	"data directory was rolled back and has been retired: restart the node to rejoin with an empty disk")

// SendRunReports periodically sends the store version to the peers and persists theirs, until the
// node stops.
func (m *Manager) SendRunReports() {
	m.nodeCtx.Every(runReportInterval, func(time.Time) {
		m.failExpiredRPCs()

		body, err := json.Marshal(m.newRunReport())
		if err != nil {
			return
		}
		for _, peer := range m.nodeCtx.Peers() {
			m.nodeCtx.Transport.Notify(peer, RunReportKind, body)
		}

		if m.shouldPersistPeerRuns() {
			m.RewriteRecord()
		}
	})
}

// peerReportDelay exceeds the time from a local write until the next tick after a peer's report of
// the same write.
const peerReportDelay = 3 * runReportInterval

// shouldPersistPeerRuns reports whether the peers' runs have changed and the local store has had
// other writes recently. Persisting them lets the check survive a full cluster outage. Nodes that
// acknowledged a write together both had writes; without that condition, idle nodes would trigger
// each other's updates forever.
func (m *Manager) shouldPersistPeerRuns() bool {
	m.recordMu.Lock()
	defer m.recordMu.Unlock()

	m.noteOtherWritesLocked()
	hasOtherWrites := m.nodeCtx.Now().Sub(m.otherWriteAt) < peerReportDelay
	return hasOtherWrites && !maps.Equal(m.peerRuns.snapshot(), m.nodeCtx.Identity().Peers)
}

// noteOtherWritesLocked updates otherWriteAt and returns the store version. The caller must hold
// m.recordMu.
func (m *Manager) noteOtherWritesLocked() uint64 {
	version := m.Disk.DurableVersion()
	if version > m.recordVersion {
		m.recordVersion = version
		m.otherWriteAt = m.nodeCtx.Now()
	}
	return version
}

package replicamgr

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol/backoff"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/iosched"
)

// All replicas store identical bytes at a committed index, so any of them can supply an entry that
// is damaged here (ADR 39). One task per damaged replica requests the entries from each member in
// turn, and passes them to the store. Neither Raft nor the replica actor takes part, so the replica
// continues to vote and replicate, and a replica that cannot open can be repaired too.

const (
	// repairPatience is the time after which readers stop waiting for entries that no source has
	// supplied. The repair itself continues.
	repairPatience = 10 * time.Second

	// These bound the delay between two rounds of requests that leave a fault.
	minRepairDelay = 50 * time.Millisecond
	maxRepairDelay = 2 * time.Second

	// These bound the wait for a response. It grows after each timeout, so that a slow link is not
	// filled with repeated chunks.
	minRepairTimeout = 250 * time.Millisecond
	maxRepairTimeout = 8 * time.Second

	// maxRepairRequests limits a node's outstanding requests, and thus the memory of their chunks.
	maxRepairRequests = 16
)

// newSlots returns a semaphore: a channel with n tokens.
func newSlots(n int) chan struct{} {
	slots := make(chan struct{}, n)
	for range n {
		slots <- struct{}{}
	}
	return slots
}

// startRepair records a fault, and starts the replica's task if necessary.
func (mgr *Manager) startRepair(s storage.RaftGroupID, r storage.ReplicaID, f *fault) {
	f.since = mgr.nodeCtx.Now()
	if created := mgr.repairs.add(s, r, f); created != nil {
		mgr.nodeCtx.StartTask(mgr.newRepairTask(created).run)
	}
}

// repairTask repairs the faults of one replica.
type repairTask struct {
	mgr *Manager
	job *repairJob

	timeouts map[metadata.NodeID]time.Duration // of the sources that have failed to respond
	// deletedOn lists the nodes that have replied in this round that they deleted a requested
	// entry.
	deletedOn []metadata.NodeID
}

// obstacle is the reason why a round has neither stored a member's copies of the entries from first
// to last, nor learned that the member has none.
type obstacle struct {
	first, last uint64
	reason      string
	source      storage.ReplicaID // 0 if the members are unknown
}

func (mgr *Manager) newRepairTask(j *repairJob) *repairTask {
	return &repairTask{mgr: mgr, job: j, timeouts: make(map[metadata.NodeID]time.Duration)}
}

// run returns when the job has ended, or the node stops.
func (t *repairTask) run() {
	node := t.mgr.nodeCtx
	defer t.mgr.repairs.changed.Fire()

	for retries := 0; !node.Stopped() && !t.runRound(); retries++ {
		if node.Wait(backoff.Delay(retries, minRepairDelay, maxRepairDelay), t.job.faultAdded, node.Stopping) == 0 {
			retries = 0
		}
	}
}

// runRound requests the damaged entries from every source, and reports whether the job has ended.
func (t *repairTask) runRound() (done bool) {
	t.verifyRanges()

	sources := t.mgr.otherMembers(t.job.raftGroup)
	slices.SortStableFunc(sources, func(a, b replica.Member) int {
		return cmp.Compare(t.timeouts[a.Node], t.timeouts[b.Node])
	})

	started := t.mgr.nodeCtx.Now()
	t.deletedOn = nil
	var obstacles []obstacle
	if len(sources) == 0 && !t.mgr.isOnlyMember(t.job.raftGroup) {
		obstacles = append(obstacles, obstacle{last: maxIndex, reason: "this node does not know the other replicas yet"})
	}
	for _, source := range sources {
		obstacles = append(obstacles, t.repairFrom(source)...)
	}

	t.removeIfUnassigned()
	t.recheckFaults()
	if t.mgr.repairs.finish(t.job) {
		return true
	}

	t.ruleOutSources(started, sources, obstacles)
	t.diagnoseFaults(started, obstacles)
	return false
}

// otherMembers returns the members of a Raft group that may have intact entries, those on healthy
// nodes first.
func (mgr *Manager) otherMembers(s storage.RaftGroupID) replica.Members {
	members := mgr.nodeCtx.Members(s)
	if stored := mgr.storedMetaMembers.Load(); stored != nil && s == metadata.MetaRaftGroup {
		members = *stored
	}

	var alive, rest replica.Members
	for _, m := range members {
		switch {
		case m.Node == mgr.nodeCtx.ID || m.Lost:
		case mgr.nodeCtx.Alive(m.Node):
			alive = append(alive, m)
		default:
			rest = append(rest, m)
		}
	}
	return slices.Concat(alive, rest)
}

// isOnlyMember reports whether a Raft group is known to have no member on another node.
func (mgr *Manager) isOnlyMember(s storage.RaftGroupID) bool {
	return mgr.nodeCtx.Members(s) != nil && len(mgr.otherMembers(s)) == 0
}

// repairFrom requests every corrupt entry once from a member, until it fails to respond or its copy
// cannot be written. The member has no intact copy of a remaining entry unless an obstacle covers
// it.
func (t *repairTask) repairFrom(source replica.Member) (obstacles []obstacle) {
	for next := uint64(0); ; {
		f, _ := t.mgr.repairs.find(t.job.replica, next, maxIndex)
		if f == nil {
			return obstacles
		}
		next = max(next, f.damage.First)

		c, err := t.request(source, next, f.damage)
		if err != nil && !errors.Is(err, storage.ErrRepairMismatch) {
			// The requests for the later entries would fail in the same way.
			return append(obstacles, obstacle{first: next, last: maxIndex, reason: err.Error(), source: source.Replica})
		}

		if c.StartTerm != 0 && !slices.Contains(t.deletedOn, source.Node) {
			t.deletedOn = append(t.deletedOn, source.Node)
		}

		// A chunk without entries starts at the next entry that the source may have.
		end := c.First + uint64(len(c.Entries))
		if end <= next {
			end = f.damage.Last + 1
			err = fmt.Errorf("node %d cannot supply or rule out a copy yet; resolve its other problems", source.Node)
		}
		if err != nil {
			obstacles = append(obstacles, obstacle{first: next, last: end - 1, reason: err.Error(), source: source.Replica})
		}
		next = end
	}
}

const maxIndex = ^uint64(0)

// request requests a damage's entries starting at next, and stores the chunks that arrive. It
// returns the response, if any, and the reason why it is missing or was not stored.
func (t *repairTask) request(source replica.Member, next uint64, d *storage.Damage) (*raft.Chunk, error) {
	node := t.mgr.nodeCtx
	if !node.Transport.Up(source.Node) {
		return nil, fmt.Errorf("node %d is unreachable; start it", source.Node)
	}
	if node.Wait(actors.Forever, t.mgr.repairSlots, node.Stopping) != 0 {
		return nil, errors.New("this node is stopping")
	}
	defer func() { t.mgr.repairSlots <- struct{}{} }()

	stream := raft.RepairStream(t.mgr.repairRequests.Add(1))
	node.Transport.RequestChunks(source.Node, &raft.ChunkRequest{
		RaftGroup: t.job.raftGroup, From: t.job.replica, To: source.Replica,
		Stream: stream, Next: next, Upto: d.Last, Credit: 1, Anchor: t.anchorFor(d),
	})

	timeout := max(minRepairTimeout, t.timeouts[source.Node])
	deadline := node.Now().Add(timeout)
	for {
		// A late response to an earlier request is as good as the expected one.
		var response *raft.Chunk
		var storeErr error
		for _, c := range t.mgr.repairs.takeChunks(t.job) {
			err := t.store(c)
			if c.Stream == stream {
				response, storeErr = c, err
			}
		}
		if storeErr != nil {
			return response, fmt.Errorf("failed to store the copy: %w", storeErr)
		}
		if response != nil {
			return response, nil
		}

		remaining := deadline.Sub(node.Now())
		if remaining <= 0 || node.Wait(remaining, t.job.chunkAdded, node.Stopping) != 0 {
			t.timeouts[source.Node] = min(2*timeout, maxRepairTimeout)
			return nil, fmt.Errorf("node %d does not respond; check its load and its link", source.Node)
		}
	}
}

// anchorFor returns a position of the local log at or after d, or the zero position if the source
// needs none. See raft.ChunkRequest.
func (t *repairTask) anchorFor(d *storage.Damage) storage.Position {
	if d.Term != 0 {
		return storage.Position{Index: d.Last, Term: d.Term}
	}

	// A running replica can elect a leader, which announces the commit index.
	if t.mgr.runningReplica(t.job.raftGroup, t.job.replica) != nil {
		return storage.Position{}
	}
	state, _ := State(t.mgr.Disk, t.job.replica) // zero if the replica was removed
	return state.Last
}

// store replaces damaged entries with those of a chunk.
func (t *repairTask) store(c *raft.Chunk) error {
	if ref := t.mgr.runningReplica(t.job.raftGroup, t.job.replica); ref != nil && c.StartTerm != 0 {
		ref.Send(&replica.TermLearned{Position: storage.Position{Index: c.First - 1, Term: c.StartTerm}})
	}
	if len(c.Entries) == 0 {
		return nil
	}
	if !c.Committed {
		return errors.New("its entries may be uncommitted")
	}

	first, last := c.First, c.First+uint64(len(c.Entries))-1
	f, _ := t.mgr.repairs.find(t.job.replica, first, last)
	if f == nil {
		return nil
	}

	repaired, err := t.mgr.Disk.Repair(t.job.replica, c.Entries)
	if err != nil {
		return err
	}

	t.mgr.repairs.removeEntries(t.job, first, last)
	t.notifyReaders()
	if repaired > 0 {
		t.mgr.repairedEntries.Add(int64(repaired))
		t.mgr.nodeCtx.Log.Warn("repaired damaged entries from another replica; the disk may be failing",
			"partition", t.mgr.nodeCtx.RaftGroupName(t.job.raftGroup), "replica", t.job.replica,
			"first_index", first, "last_index", last, "entries", repaired, "error", f.cause, "event", "replica.repaired")
	}
	return nil
}

// notifyReaders makes everything that waits for a fault read again.
func (t *repairTask) notifyReaders() {
	t.mgr.repairs.changed.Fire()
	if ref := t.mgr.runningReplica(t.job.raftGroup, t.job.replica); ref != nil {
		ref.NotifyWatchers()
	} else {
		t.mgr.tasks.add(func() {}) // The reconciliation opens the replica.
	}
}

// removeIfUnassigned deletes a replica that was removed from its group while it could not open.
func (t *repairTask) removeIfUnassigned() {
	mgr, r := t.mgr, t.job.replica
	isThisReplica := func(m replica.Member) bool { return m.Replica == r }
	if t.job.raftGroup == metadata.MetaRaftGroup || !mgr.upToDate.Load() ||
		slices.ContainsFunc(mgr.nodeCtx.Members(t.job.raftGroup), isThisReplica) {
		return
	}

	mgr.tasks.add(func() {
		if !mgr.Membership.CheckRemoved(mgr.nodeCtx.Image()) { // see reconcileImage
			mgr.write(mgr.unopenedRemovals([]storage.ReplicaID{r}))
		}
	})
}

// recheckFaults removes the faults whose data has been deleted, or has become readable.
func (t *repairTask) recheckFaults() {
	for _, f := range t.mgr.repairs.faultsOf(t.job.replica) {
		var err error
		if f.damage != nil {
			_, err = storage.ReadEntries(t.mgr.Disk, t.job.replica, f.damage.First, f.damage.First+1, 0,
				storage.ReadOptions{Class: iosched.Scrub})
		} else {
			err = f.retry()
		}

		if isUnreadable(err) || errors.Is(err, storage.ErrClosed) {
			continue // The error says nothing about the data.
		}

		isResolved := !errors.Is(err, storage.ErrCorrupt) || t.mgr.isOutOfService(t.job.replica)
		mustQuarantine := f.damage == nil && !t.mgr.isOnlyVoter(t.job.raftGroup, t.job.replica)
		if !isResolved && !mustQuarantine {
			continue
		}

		t.mgr.repairs.remove(t.job, f)
		t.notifyReaders()
		if !isResolved {
			t.mgr.reportCorruption(t.job.replica, err, f.retry)
		}
	}
}

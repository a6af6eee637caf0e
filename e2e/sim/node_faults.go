package sim

import (
	"fmt"
	"time"

	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/memory"
)

// randomFinalFault optionally selects a fault to inject after healing. Whole-disk faults run only
// then, because a concurrent node failure could destroy the quorum.
func (sim *simulation) randomFinalFault() (Fault, bool) {
	n := sim.diskFaultNode()
	switch {
	case sim.scenario.frequentReassignment:
		return idleReassignmentFault(), true
	case !sim.toleratesDiskLoss():
		return Fault{}, false
	case sim.OneIn(4):
		return diskRollbackFault(sim, n), true
	case sim.OneIn(6):
		return diskWipeFault(n), true
	}
	return Fault{}, false
}

// diskFaultNode returns the only node whose disk may be corrupted in this run.
func (sim *simulation) diskFaultNode() metadata.NodeID {
	return sim.NodeIDs[int(sim.Options.Seed)%len(sim.NodeIDs)]
}

// witnessPeriod is the time that a peer needs to persist a node's store progress (ADR 10).
const witnessPeriod = 3 * time.Second

// witnessChecks is the number of reachability checks per period.
const witnessChecks = 12

// afterWitnessed calls f after period if m and at least one peer stayed running and connected.
// Rollback detection is not guaranteed if every peer crashed before persisting m's progress.
func (sim *simulation) afterWitnessed(m *world.Machine, period time.Duration, f func()) {
	p := m.Process
	witnesses := make(map[metadata.NodeID]*world.Process)
	for _, other := range sim.RunningMachines() {
		if other != m {
			witnesses[other.ID] = other.Process
		}
	}

	for k := range witnessChecks {
		sim.After(period*time.Duration(k+1)/witnessChecks, func() {
			for id, o := range witnesses {
				if sim.Machines[id].Process != o || !sim.Reachable(m.ID, id) {
					delete(witnesses, id)
				}
			}
			isLastCheck := k == witnessChecks-1
			keptRunning := p != nil && m.Process == p
			if isLastCheck && keptRunning && len(witnesses) > 0 {
				f()
			}
		})
	}
}

// diskRollbackFault restores an older backup of a disk, provided that a peer witnessed the node's
// later progress.
func diskRollbackFault(w *simulation, n metadata.NodeID) Fault {
	var backup *memory.Backup
	var disk *world.Disk
	at := w.RandDuration(w.Options.Duration)
	w.After(at, func() {
		b := w.Machines[n].Disk.Store.Backup()
		disk = w.Machines[n].Disk
		w.afterWitnessed(w.Machines[n], witnessPeriod, func() { backup = &b })
	})

	description := fmt.Sprintf("disk of n%d is restored from a backup taken at %s", n, at.Round(time.Millisecond))
	return Fault{Description: description, afterHealing: true, begin: func(w *simulation) {
		m := w.Machines[n]
		// A backup of a disk that has since been replaced would be permanently rejected.
		if m.Retired || backup == nil || m.Disk != disk {
			return
		}

		w.Crash(m, world.KeepUnsyncedPrefix, description)
		before := m.Disk.Store.Backup()
		m.Disk.Store.RestoreBackup(*backup)
		m.MayExit = true
		w.RecordStateLoss(m, before, description)

		w.UseJoinIfPeersRetired(m)
		w.After(w.RandDuration(2*time.Second), func() { w.Start(m) })
		if _, err := m.Disk.Store.Node(); err != nil { // the backup predates the store's initialization
			w.After(3*time.Second, func() { w.declareDiskLost(m) })
		}
	}}
}

// diskWipeFault replaces a disk with an empty disk.
func diskWipeFault(n metadata.NodeID) Fault {
	description := fmt.Sprintf("disk of n%d is wiped", n)
	return Fault{Description: description, afterHealing: true, begin: func(w *simulation) {
		m := w.Machines[n]
		if m.Retired {
			return
		}

		w.Crash(m, world.KeepUnsyncedPrefix, description)
		m.MayExit = true
		w.ReplaceDisk(m, description)
		w.After(w.RandDuration(2*time.Second), func() { w.Start(m) })
		w.After(3*time.Second, func() { w.declareDiskLost(m) })
	}}
}

// declareDiskLost performs "troupe cluster replace" so that the node can rejoin with its new disk,
// unless it already has.
func (sim *simulation) declareDiskLost(m *world.Machine) {
	p := sim.mostCurrentPeer(m)
	if p == nil { // The other nodes are still starting.
		sim.After(time.Second, func() { sim.declareDiskLost(m) })
		return
	}

	lost := p.Node.Image().Nodes[m.ID]
	if now, err := m.Disk.Store.Node(); lost == nil || (err == nil && now.Incarnation == lost.Incarnation) {
		return // the old incarnation is no longer a member
	}

	sim.RunInProcess(p, func() {
		(world.Runtime{Process: p}).Go(func() {
			ctx, cancel := (world.Runtime{Process: p}).Timeout(background, 5*time.Second)
			defer cancel()
			r, err := p.Node.Submit(ctx, metadata.Command{
				ReplaceNode: &metadata.ReplaceNode{Node: m.ID, Incarnation: lost.Incarnation},
			})
			sim.Tracef(p, "the disk of n%d is declared lost: %v %v", m.ID, r.Err, err)
			if err != nil {
				sim.After(time.Second, func() { sim.declareDiskLost(m) })
			}
		})
	})
}

// mostCurrentPeer returns the serving process with the newest metadata on a machine other than
// exclude, or nil.
func (sim *simulation) mostCurrentPeer(exclude *world.Machine) (p *world.Process) {
	for _, other := range sim.RunningMachines() {
		q := other.Process
		isServingPeer := other != exclude && q.Node != nil && q.Serving
		if isServingPeer && (p == nil || q.Node.Image().Index > p.Node.Image().Index) {
			p = q
		}
	}
	return p
}

// misconfiguredNodeFault starts a node with a mismatched peer list. It must never join or bootstrap
// a cluster.
func misconfiguredNodeFault(w *simulation, d time.Duration) Fault {
	const id metadata.NodeID = 90
	other := w.NodeIDs[w.RandIntN(len(w.NodeIDs))]
	return Fault{
		Description: fmt.Sprintf("misconfigured node n%d starts with n%d as its only peer", id, other),
		Duration:    d,
		begin: func(w *simulation) {
			if w.Machines[id] != nil {
				return
			}

			m := &world.Machine{
				ID:            id,
				Disk:          world.NewDisk(),
				MayExit:       true,
				Misconfigured: true,
				Peers: map[metadata.NodeID]transport.Address{
					id: {Control: "n90:9093", Bulk: "n90:9095"}, other: w.Machines[other].Peers[other],
				},
			}
			w.Machines[id] = m
			w.Start(m)
		},
		end: func(w *simulation) {
			if m := w.Machines[id]; m != nil {
				m.Retired = true
				w.Crash(m, world.LoseUnsynced, "misconfigured node stopped")
			}
		},
	}
}

// clockJumpFault shifts a running node's wall clock and later approximately restores it. The
// maximum shift of 30 minutes is below message.timestamp.after.max.ms, so no record is rejected.
func clockJumpFault(w *simulation, n metadata.NodeID, d time.Duration) Fault {
	span := 20 * time.Second
	if w.OneIn(2) {
		span = time.Hour
	}
	skew := w.RandDuration(span) - span/2

	return Fault{Description: fmt.Sprintf("clock of n%d is skewed by %s", n, skew.Round(time.Millisecond)), Duration: d,
		begin: func(w *simulation) {
			w.Machines[n].Skew = skew
			w.OnClockSkew(skew)
		},
		end: func(w *simulation) { w.Machines[n].Skew = skew / 1000 },
	}
}

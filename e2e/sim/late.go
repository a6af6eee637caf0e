package sim

import (
	"fmt"
	"time"

	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/memory"
)

// late draws a fault that strikes a disk as a whole once the trouble is over: with it, a second
// node's loss would be more than a majority can bear. Most worlds have none.
func (w *scene) late() (Fault, bool) {
	n := w.victim()
	switch {
	case w.kind.restless:
		return jostle(), true
	case !w.robust():
		return Fault{}, false
	case w.OneIn(4):
		return rollBack(w, n), true
	case w.OneIn(6):
		return wipe(n), true
	}
	return Fault{}, false
}

// victim is the machine whose disk is tampered with: one in each world.
func (w *scene) victim() metadata.NodeID { return w.NodeIDs[int(w.Options.Seed)%len(w.NodeIDs)] }

// noted is how long a process, and one that hears of it, have to live for the other to have kept
// durably how far its store was (docs/adr, Nodes remember how far each other's disks were).
const noted = 3 * time.Second

// looks is how often it is looked in that time whether they still do.
const looks = 12

// witnessed calls f in such a time if the process of a machine lives on until then, and with it
// another one that it reached all the time. A node whose peers all ended before they kept anything
// has lost its disk together with those nodes' memory: more than is promised to be noticed.
func (w *scene) witnessed(m *world.Machine, long time.Duration, f func()) {
	p := m.Process
	witnesses := make(map[metadata.NodeID]*world.Process)
	for _, other := range w.RunningMachines() {
		if other != m {
			witnesses[other.ID] = other.Process
		}
	}
	for k := range looks {
		w.After(long*time.Duration(k+1)/looks, func() {
			for id, o := range witnesses {
				if w.Machines[id].Process != o || !w.Reachable(m.ID, id) {
					delete(witnesses, id)
				}
			}
			if k == looks-1 && p != nil && m.Process == p && len(witnesses) > 0 {
				f()
			}
		})
	}
}

// rollBack puts an older copy of a disk back, if the process that used it then lived for long
// enough to be remembered.
func rollBack(w *scene, n metadata.NodeID) Fault {
	var copied *memory.Backup
	var of *world.Disk
	at := w.RandDuration(w.Options.Duration)
	w.After(at, func() {
		b := w.Machines[n].Disk.Store.Backup()
		of = w.Machines[n].Disk
		w.witnessed(w.Machines[n], noted, func() { copied = &b })
	})
	what := fmt.Sprintf("the disk of n%d is replaced by a copy of %s", n, at.Round(time.Millisecond))
	return Fault{What: what, late: true, begin: func(w *scene) {
		m := w.Machines[n]
		// a copy of a disk that the node gave up since: it is refused for good
		if m.Retired || copied == nil || m.Disk != of {
			return
		}
		w.Crash(m, world.KeepUnsyncedPrefix, what)
		before := m.Disk.Store.Backup()
		m.Disk.Store.RestoreBackup(*copied)
		m.MayExit = true
		w.RecordStateLoss(m, before, what)
		w.UseJoinIfPeersRetired(m)
		w.After(w.RandDuration(2*time.Second), func() { w.Start(m) })
		if _, err := m.Disk.Store.Node(); err != nil { // the copy is of before it was first used
			w.After(3*time.Second, func() { w.declareLost(m) })
		}
	}}
}

// wipe replaces a disk by an empty one.
func wipe(n metadata.NodeID) Fault {
	what := fmt.Sprintf("the disk of n%d is replaced by an empty one", n)
	return Fault{What: what, late: true, begin: func(w *scene) {
		m := w.Machines[n]
		if m.Retired {
			return
		}
		w.Crash(m, world.KeepUnsyncedPrefix, what)
		m.MayExit = true
		w.ReplaceDisk(m, what)
		w.After(w.RandDuration(2*time.Second), func() { w.Start(m) })
		w.After(3*time.Second, func() { w.declareLost(m) })
	}}
}

// declareLost has an operator say that a disk is gone for good (troupe cluster replace), if the
// node has not been let in with the new one: then it is.
func (w *scene) declareLost(m *world.Machine) {
	p := w.newest(m)
	if p == nil {
		return
	}
	lost := p.Node.Image().Nodes[m.ID]
	if now, err := m.Disk.Store.Node(); lost == nil || err == nil && now.Incarnation == lost.Incarnation {
		return // the old one was of no member any more
	}
	w.RunInProcess(p, func() {
		(world.Runtime{Process: p}).Go(func() {
			ctx, cancel := (world.Runtime{Process: p}).Timeout(background, 5*time.Second)
			defer cancel()
			r, err := p.Node.Submit(ctx, metadata.Command{ReplaceNode: &metadata.ReplaceNode{Node: m.ID, Incarnation: lost.Incarnation}})
			w.Tracef(p, "the disk of n%d is declared lost: %v %v", m.ID, r.Err, err)
			if err != nil {
				w.After(time.Second, func() { w.declareLost(m) })
			}
		})
	})
}

// newest returns the process of another machine that serves clients and has the newest metadata,
// nil if there is none.
func (w *scene) newest(than *world.Machine) (p *world.Process) {
	for _, other := range w.RunningMachines() {
		q := other.Process
		if other != than && q.Node != nil && q.Serving && (p == nil || q.Node.Image().Index > p.Node.Image().Index) {
			p = q
		}
	}
	return p
}

// intruder starts a node that was given another list of peers: it must be refused, and never be of
// a cluster.
func intruder(w *scene, d time.Duration) Fault {
	const id metadata.NodeID = 90
	other := w.NodeIDs[w.RandIntN(len(w.NodeIDs))]
	return Fault{What: fmt.Sprintf("a node n%d starts that takes n%d for its only peer", id, other), For: d,
		begin: func(w *scene) {
			if w.Machines[id] != nil {
				return
			}
			m := &world.Machine{ID: id, Disk: world.NewDisk(), MayExit: true, Misconfigured: true, Peers: map[metadata.NodeID]transport.Address{
				id: {Control: "n90:9093", Bulk: "n90:9095"}, other: w.Machines[other].Peers[other],
			}}
			w.Machines[id] = m
			w.Start(m)
		},
		end: func(w *scene) {
			if m := w.Machines[id]; m != nil {
				m.Retired = true
				w.Crash(m, world.LoseUnsynced, "it leaves")
			}
		},
	}
}

// setClock sets the clock on a machine's wall while it runs, and later back to about the right
// time. Half an hour is less than records may be ahead of a broker's clock
// (message.timestamp.after.max.ms), so no record is refused for it.
func setClock(w *scene, n metadata.NodeID, d time.Duration) Fault {
	most := 20 * time.Second
	if w.OneIn(2) {
		most = time.Hour
	}
	by := w.RandDuration(most) - most/2
	return Fault{What: fmt.Sprintf("the clock of n%d is set %s off", n, by.Round(time.Millisecond)), For: d,
		begin: func(w *scene) {
			w.Machines[n].Skew = by
			w.OnClockSkew(by)
		}, end: func(w *scene) { w.Machines[n].Skew = by / 1000 }}
}

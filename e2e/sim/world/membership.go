package world

import (
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Members returns the machines that have been added and not retired.
func (w *World) Members() []*Machine {
	var members []*Machine
	for _, id := range w.NodeIDs {
		if m := w.Machines[id]; !m.Retired {
			members = append(members, m)
		}
	}
	return members
}

// joinAddresses returns the control addresses of the other members, with serving nodes first.
func (w *World) joinAddresses(m *Machine) []string {
	var serving, rest []string
	for _, other := range w.Members() {
		switch {
		case other == m:
			// A node cannot join through itself.
		case other.Process != nil && other.Process.Serving:
			serving = append(serving, other.controlAddr())
		default:
			rest = append(rest, other.controlAddr())
		}
	}
	return append(serving, rest...)
}

// AddMachine adds m to the simulation if absent, and starts it.
func (w *World) AddMachine(m *Machine) {
	if m.Absent {
		m.Absent = false
		w.NodeIDs = append(w.NodeIDs, m.ID)
	}
	w.Start(m)
}

// handleNodeRemoved is called when a node reports its removal from the cluster.
func (w *World) handleNodeRemoved(p *Process) {
	m := p.Machine
	if !p.Alive {
		return
	}
	if !w.isDecommissioned(m) {
		w.ReportViolation(NoUnexpectedExit, "%s left the cluster without being decommissioned", m.Name())
		return
	}
	w.Retire(m, "removed from the cluster")
}

// isDecommissioned reports whether an operator requested m's removal and its incarnation is retired
// in the metadata.
func (w *World) isDecommissioned(m *Machine) bool {
	id, err := m.Disk.Store.Node()
	if err != nil || !m.Decommissioning {
		return false
	}

	for _, other := range w.RunningMachines() {
		if n := other.Process.Node; n != nil && n.Image().IsRetired(m.ID, id.Incarnation) {
			return true
		}
	}
	return false
}

// Retire stops a machine permanently.
func (w *World) Retire(m *Machine, reason string) {
	w.Crash(m, KeepUnsyncedPrefix, reason)
	m.Retired = true
}

// ReplaceDisk gives a stopped machine an empty disk. If an initial member has been retired, the
// machine rejoins through the current members.
func (w *World) ReplaceDisk(m *Machine, reason string) {
	before := m.Disk.Store.Backup()
	m.Disk = NewDisk()
	w.RecordStateLoss(m, before, reason)
	w.UseJoinIfPeersRetired(m)
}

// UseJoinIfPeersRetired switches m to join mode if its peer list contains a retired machine.
func (w *World) UseJoinIfPeersRetired(m *Machine) {
	for id := range m.Peers {
		m.UseJoin = m.UseJoin || w.Machines[id].Retired
	}
}

// Isolate partitions a machine from all peers and returns a function that heals the partition.
func (w *World) Isolate(n metadata.NodeID) (heal func()) {
	var others []metadata.NodeID
	for _, other := range w.NodeIDs {
		if other != n {
			others = append(others, other)
		}
	}

	adjustRoutes := func(delta int) {
		for _, other := range others {
			w.AdjustBlockCount(n, other, delta)
			w.AdjustBlockCount(other, n, delta)
		}
	}
	adjustRoutes(1)
	return func() {
		// Healing has already cleared all block counts, and a negative count would block the route
		// again.
		if !w.Healed {
			adjustRoutes(-1)
		}
	}
}

// Image returns the first member's metadata image.
func (w *World) Image() *metadata.Image { return w.Members()[0].Process.Node.Image() }

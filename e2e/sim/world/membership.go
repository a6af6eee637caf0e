package world

import (
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Members are the machines that are there and are not gone.
func (w *World) Members() []*Machine {
	var members []*Machine
	for _, id := range w.Order {
		if m := w.Machines[id]; !m.Gone {
			members = append(members, m)
		}
	}
	return members
}

// doors are whom a machine asks to be let in: the others, those that serve clients first.
func (w *World) doors(m *Machine) []string {
	var open, rest []string
	for _, other := range w.Members() {
		switch {
		case other == m:
		case other.Process != nil && other.Process.Open:
			open = append(open, other.control())
		default:
			rest = append(rest, other.control())
		}
	}
	return append(open, rest...)
}

// Arrive puts a new machine beside the others.
func (w *World) Arrive(m *Machine) {
	if m.Absent {
		m.Absent = false
		w.Order = append(w.Order, m.ID)
	}
	w.Start(m)
}

// departed is called when a node says that it is no member any more.
func (w *World) departed(p *Process) {
	m := p.Machine
	if !p.Alive {
		return
	}
	if !w.expelled(m) {
		w.Violate(NoSurprise, "%s leaves the cluster, and nobody wanted it to", m.Name())
		return
	}
	w.Bury(m, "it was removed from the cluster")
}

// expelled reports whether a machine's disk is of no use to the cluster any more, as an operator
// wanted it.
func (w *World) expelled(m *Machine) bool {
	id, err := m.Disk.Store.Node()
	if err != nil || !m.Leaves {
		return false
	}
	for _, other := range w.Up() {
		if n := other.Process.Node; n != nil && n.Image().IsRetired(m.ID, id.Incarnation) {
			return true
		}
	}
	return false
}

// Bury stops a machine for good.
func (w *World) Bury(m *Machine, why string) {
	w.Crash(m, KeepsSome, why)
	m.Gone = true
}

// Empty gives a machine that is down an empty disk. If the founders that it knows are not all there
// any more, it is told of a member.
func (w *World) Empty(m *Machine, why string) {
	before := m.Disk.Store.Backup()
	m.Disk = NewDisk()
	w.Loses(m, before, why)
	w.Readdress(m)
}

// Readdress has a machine join at a member where it would look for founders that are gone.
func (w *World) Readdress(m *Machine) {
	for id := range m.Peers {
		m.Joins = m.Joins || w.Machines[id].Gone
	}
}

// Isolate cuts a machine off from all others, and returns what connects it again.
func (w *World) Isolate(n metadata.NodeID) (mend func()) {
	var others []metadata.NodeID
	for _, other := range w.Order {
		if other != n {
			others = append(others, other)
		}
	}
	each := func(by int) {
		for _, other := range others {
			w.Sever(n, other, by)
			w.Sever(other, n, by)
		}
	}
	each(1)
	return func() {
		if !w.Healed {
			each(-1)
		}
	}
}

// Image is the metadata as a member knows it.
func (w *World) Image() *metadata.Image { return w.Members()[0].Process.Node.Image() }

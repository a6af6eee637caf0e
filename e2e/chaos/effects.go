//go:build linux

package chaos

import (
	"fmt"
	"syscall"
)

// applyFault starts, toggles or ends a fault. Overlapping faults are reference counted, so a node
// restarts only after the last fault that stopped it.
func (r *Run) applyFault(f *Fault, phase faultPhase) {
	r.t.Helper()
	switch f.Kind {
	case "kill":
		r.applyKill(f, phase)
	case killStandby:
		r.applyStandbyKill(f, phase)
	case "pause":
		r.applyPause(f, phase)
	case "slow-disk", "stuck-disk":
		r.applyDiskStall(f, phase)
	case "full-disk":
		r.applyDiskFull(f, phase)
	case "power":
		r.applyPowerLoss(f, phase)
	case "flip-bit", "zero-page", "stale-block", "misplace-block":
		r.applyDamage(f, phase)
	default:
		r.applyNetworkFault(f, phase)
	}
}

func (r *Run) applyKill(f *Fault, phase faultPhase) {
	r.t.Helper()
	for _, n := range f.Nodes {
		if phase == phaseEnd {
			r.releaseNode(n)
			continue
		}

		r.downCount[n]++
		if r.downCount[n] == 1 {
			r.kill(n)
		}
	}
}

// kill ends a running node. If its disk is stalled, the writes that are still queued are lost.
func (r *Run) kill(n int) {
	r.t.Helper()
	node := r.node(n)
	if r.lab == nil || !r.lab.Host(n).Disk.IsFrozen() {
		node.Kill()
		return
	}

	// A process that waits for its disk exits only after the thaw.
	node.ExpectCrash()
	r.must(fmt.Sprintf("kill node %d", n), syscall.Kill(node.Pid(), syscall.SIGKILL))
	r.thaw(n)
	node.Crash()
}

// releaseNode decrements a node's down count and starts it at zero.
func (r *Run) releaseNode(n int) {
	r.t.Helper()
	r.downCount[n]--
	if r.downCount[n] == 0 {
		r.switchBuild(r.Cluster, r.node(n))
		r.node(n).Start()
	}
}

// applyPause sends SIGSTOP or SIGCONT to running nodes. SIGCONT is harmless if the node was
// restarted during the pause.
func (r *Run) applyPause(f *Fault, phase faultPhase) {
	r.t.Helper()
	for _, n := range f.Nodes {
		switch {
		case r.downCount[n] > 0:
			// Another fault has stopped the process.
		case phase == phaseBegin:
			r.node(n).Pause()
		default:
			r.node(n).Resume()
		}
	}
}

// applyDiskStall freezes the disks when the fault starts and toggles them on each change.
func (r *Run) applyDiskStall(f *Fault, phase faultPhase) {
	r.t.Helper()
	f.active = phase == phaseBegin || (phase == phaseToggle && !f.active)

	for _, n := range f.Nodes {
		switch {
		case !f.active:
			r.thaw(n)
		case r.downCount[n] == 0 && !r.lab.Host(n).Disk.IsFrozen():
			r.writeControlFiles(n) // for a power loss during the stall
			r.must(fmt.Sprintf("freeze the disk of node %d", n), r.lab.Host(n).Disk.Freeze())
		}
	}
}

// minFreeBytes is the nodes' free space threshold. Faults always leave reservedBytes free.
const (
	minFreeBytes  = 1 << 30
	reservedBytes = 128 << 20
)

// applyDiskFull reduces free space to between reservedBytes and minFreeBytes. A powered-off disk is
// cleaned up when its power returns.
func (r *Run) applyDiskFull(f *Fault, phase faultPhase) {
	r.t.Helper()
	for _, n := range f.Nodes {
		if phase == phaseBegin {
			r.diskFullCount[n]++
		} else {
			r.diskFullCount[n]--
		}

		if r.powerOffCount[n] > 0 {
			continue
		}

		r.thaw(n) // filling a frozen disk would block
		if disk := r.lab.Host(n).Disk; phase == phaseBegin {
			rootOnly, err := disk.RootOnlyBytes()
			r.must(fmt.Sprintf("measure the disk of node %d", n), err)

			leave := rootOnly + reservedBytes + int64(f.Strength*(minFreeBytes-reservedBytes))
			r.must(fmt.Sprintf("fill the disk of node %d", n), disk.Fill(leave))
		} else if r.diskFullCount[n] == 0 {
			r.must(fmt.Sprintf("release disk space on node %d", n), disk.RemoveFiller())
		}
	}
}

func (r *Run) thaw(n int) {
	r.t.Helper()
	if r.lab == nil {
		return
	}
	r.must(fmt.Sprintf("thaw the disk of node %d", n), r.lab.Host(n).Disk.Thaw())
}

// applyNetworkFault updates the network configuration for one fault.
func (r *Run) applyNetworkFault(f *Fault, phase faultPhase) {
	f.active = phase == phaseBegin || (phase == phaseToggle && !f.active)
	if f.active {
		r.links[f] = f.links(r.nodes())
	} else {
		delete(r.links, f)
	}

	r.lab.Network.Apply(r.network())
}

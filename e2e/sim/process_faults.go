package sim

import (
	"fmt"
	"time"

	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// pauseFault suspends a process, like SIGSTOP, and later resumes it.
func pauseFault(n metadata.NodeID, d time.Duration) Fault {
	var stopped *world.Process
	return Fault{Description: fmt.Sprintf("n%d is paused", n), Duration: d,
		begin: func(w *simulation) {
			stopped = w.Machines[n].Process
			if stopped != nil {
				stopped.Paused = true
			}
		},
		end: func(w *simulation) { w.resumeProcess(stopped) },
	}
}

// resumeProcess unpauses p and schedules the events that it missed.
func (sim *simulation) resumeProcess(p *world.Process) {
	if p == nil || !p.Paused {
		return
	}

	p.Paused = false
	for _, e := range p.Delayed {
		e.At = sim.Now
		sim.Events.Add(e)
	}
	p.Delayed = nil
}

// shutdownFault stops a node gracefully, like SIGTERM. If leadership transfers outlast the fault,
// the node restarts after it exits.
func shutdownFault(n metadata.NodeID, d time.Duration) Fault {
	ended := false
	return Fault{Description: fmt.Sprintf("n%d is shut down", n), Duration: d,
		begin: func(w *simulation) {
			ended = false
			w.stopGracefully(w.Machines[n], func() bool { return ended })
		},
		end: func(w *simulation) {
			ended = true
			w.Start(w.Machines[n])
		},
	}
}

// stopGracefully drains and stops a node. It restarts the node if faults are healed or
// shouldRestart returns true.
func (sim *simulation) stopGracefully(m *world.Machine, shouldRestart func() bool) {
	p := m.Process
	if p == nil || p.Node == nil || p.Paused {
		return
	}

	sim.RunInProcess(p, func() {
		(world.Runtime{Process: p}).Go(func() {
			ctx, cancel := (world.Runtime{Process: p}).Timeout(background, 5*time.Second)
			defer cancel()
			p.Node.Drain(ctx)

			sim.After(0, func() {
				if p.Alive {
					sim.Crash(m, world.KeepUnsyncedPrefix, "shutdown")
					if sim.Healed || shouldRestart() {
						sim.After(time.Second, func() { sim.Start(m) })
					}
				}
			})
		})
	})
}

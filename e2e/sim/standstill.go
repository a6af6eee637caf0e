package sim

import (
	"fmt"
	"time"

	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// pause stops a process, as SIGSTOP does, and lets it go on.
func pause(n metadata.NodeID, d time.Duration) Fault {
	var stopped *world.Process
	return Fault{Description: fmt.Sprintf("n%d stands still", n), Duration: d,
		begin: func(w *scene) {
			if stopped = w.Machines[n].Process; stopped != nil {
				stopped.Paused = true
				w.watchAll(n)
			}
		},
		end: func(w *scene) { w.goOn(stopped) },
	}
}

// goOn has a stopped process do what should have happened meanwhile.
func (w *scene) goOn(p *world.Process) {
	if p == nil || !p.Paused {
		return
	}
	p.Paused = false
	for _, e := range p.Delayed {
		e.At = w.Now
		w.Events.Add(e)
	}
	p.Delayed = nil
	if p.Alive {
		w.watchAll(p.Machine.ID)
	}
}

func (w *scene) watchAll(n metadata.NodeID) {
	for _, other := range w.NodeIDs {
		if other != n {
			w.SchedulePeerCheck(n, other)
			w.SchedulePeerCheck(other, n)
		}
	}
}

// shutdown stops a node in order, as SIGTERM does: it hands its leaderships over first.
// If that outlasts the fault, the node is started when it has ended.
func shutdown(n metadata.NodeID, d time.Duration) Fault {
	over := false
	return Fault{Description: fmt.Sprintf("n%d is shut down", n), Duration: d,
		begin: func(w *scene) {
			over = false
			w.shutDown(w.Machines[n], func() bool { return over })
		},
		end: func(w *scene) {
			over = true
			w.Start(w.Machines[n])
		},
	}
}

// shutDown has a node stop in order. wanted reports whether it is to run again by then.
func (w *scene) shutDown(m *world.Machine, wanted func() bool) {
	p := m.Process
	if p == nil || p.Node == nil || p.Paused {
		return
	}
	w.RunInProcess(p, func() {
		(world.Runtime{Process: p}).Go(func() {
			ctx, cancel := (world.Runtime{Process: p}).Timeout(background, 5*time.Second)
			defer cancel()
			p.Node.Drain(ctx)
			w.After(0, func() {
				if p.Alive {
					w.Crash(m, world.KeepUnsyncedPrefix, "it was shut down")
					if w.Healed || wanted() {
						w.After(time.Second, func() { w.Start(m) })
					}
				}
			})
		})
	})
}

package sim

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/e2e/internal/opsplan"
	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Fault is something that the seed does to the world. It has a beginning and, most of them, an end.
type Fault struct {
	Number int // in the plan
	At     time.Duration
	For    time.Duration
	What   string
	late   bool // it strikes when everything else is healed
	begin  func(*scene)
	end    func(*scene)

	operation *opsplan.Operation // that it is, if it is one
}

// never is when an operation comes that has not come yet, where each waits for the one before.
const never time.Duration = math.MaxInt64

// String says it in a line.
func (f Fault) String() string {
	if f.At == never {
		return fmt.Sprintf("#%d: %s", f.Number, f.What)
	}
	if f.For == 0 { // it ends by itself
		return fmt.Sprintf("#%d at %s: %s", f.Number, f.At.Round(time.Millisecond), f.What)
	}
	return fmt.Sprintf("#%d at %s for %s: %s", f.Number, f.At.Round(time.Millisecond), f.For.Round(time.Millisecond), f.What)
}

// plan draws the faults of a seed and what its operator does: all of it before anything happens, so
// that some can be left out.
func (w *scene) plan() []Fault {
	plan := w.operating()
	if w.Options.Operations == 0 {
		plan = append(plan, w.trouble(plan)...)
		slices.SortStableFunc(plan, func(a, b Fault) int { return cmp.Compare(a.At, b.At) })
	}
	for i := range plan {
		plan[i].Number = i + 1
	}
	return plan
}

// trouble draws the faults of a world with an operator.
func (w *scene) trouble(operations []Fault) (plan []Fault) {
	// some seeds are wild, some calm
	gap := (1500*time.Millisecond + w.RandDuration(9*time.Second)) * time.Duration(w.TimeScale)
	for at := 4*time.Second + w.RandDuration(gap); at < w.Options.Duration; at += w.RandDuration(2 * gap) {
		there := slices.Clone(w.NodeIDs)
		for _, f := range operations {
			if f.operation.Kind == "join" && f.At < at {
				there = append(there, metadata.NodeID(f.operation.Node))
			}
		}
		f := w.draw(there)
		f.At = at
		plan = append(plan, f)
	}
	if f, ok := w.late(); ok {
		f.At = w.Options.Duration
		plan = append(plan, f)
	}
	return plan
}

// draw draws a fault of machines that are there, of those that this kind of world has.
func (w *scene) draw(there []metadata.NodeID) Fault {
	n := there[w.RandIntN(len(there))]
	other := there[w.RandIntN(len(there))]
	long := 200*time.Millisecond + w.RandDuration(12*time.Second)
	troubles := w.kind.faults
	if troubles == nil {
		troubles = everyFault
	}
	if w.kind.transacts && w.OneIn(6) {
		return ambush(w)
	}
	switch t := troubles[w.RandIntN(len(troubles))]; {
	case t == powerLoss, t.tampers() && !w.robust():
		return crashOf(n, world.LoseUnsynced, long)
	case t == killing:
		return crashOf(n, world.KeepUnsyncedPrefix, long)
	case t == splitting:
		return split(w, there, long)
	case t == cutOneWay:
		return oneWay(n, other, long)
	case t == settingClocks && !w.kind.steady:
		return setClock(w, n, long)
	default:
		return w.simple(t, n, long)
	}
}

// simple makes a fault of one machine, or of all.
func (w *scene) simple(t trouble, n metadata.NodeID, long time.Duration) Fault {
	switch t {
	case blackingOut:
		return blackout(long)
	case flappingLinks:
		return flapping(n, long)
	case badNetwork:
		return noisy(world.Noise{Loss: w.RandIntN(60), Repeat: w.RandIntN(40), Reorder: w.RandIntN(100), Delay: w.RandDuration(30 * time.Millisecond)}, long)
	case slowingDisk:
		return slowDisk(n, long)
	case fillingDisk:
		return fullDisk(n, long)
	case losingAnswers:
		return deaf(20+w.RandIntN(300), long)
	case rotting:
		return rot(w, long)
	case stumblingNodes:
		return stumbling(w, long)
	case intruding:
		return intruder(w, long)
	case pausing:
		return pause(n, long)
	case tearing:
		return tornWrite(n, world.KeepUnsyncedPrefix, long)
	case lyingDisk:
		return tornWrite(w.victim(), world.TornWrite, long)
	case shuttingDown:
		return shutdown(n, long)
	default:
		return transfers(long)
	}
}

// schedule puts the plan on the agenda.
func (w *scene) schedule(plan []Fault) {
	for _, f := range plan {
		if w.IsExcluded(f.Number) || f.late || f.At == never {
			continue
		}
		w.After(f.At, func() {
			if w.Healed {
				return
			}
			w.RecordEvent(w.Clients, "fault begins")
			w.Tracef(w.Clients, "FAULT %s", f)
			f.begin(w)
			if f.end != nil {
				w.After(f.For, func() {
					if w.Healed {
						return
					}
					w.RecordEvent(w.Clients, "fault ends")
					w.Tracef(w.Clients, "end of fault #%d: %s", f.Number, f.What)
					f.end(w)
				})
			}
		})
	}
}

func crashOf(n metadata.NodeID, l world.CrashMode, d time.Duration) Fault {
	what := fmt.Sprintf("n%d loses its power", n)
	if l == world.KeepUnsyncedPrefix {
		what = fmt.Sprintf("n%d is killed", n)
	}
	return Fault{What: what, For: d,
		begin: func(w *scene) { w.Crash(w.Machines[n], l, what) },
		end:   func(w *scene) { w.Start(w.Machines[n]) },
	}
}

func blackout(d time.Duration) Fault {
	return Fault{What: "all nodes lose their power", For: d,
		begin: func(w *scene) {
			for _, n := range w.NodeIDs {
				w.Crash(w.Machines[n], world.LoseUnsynced, "blackout")
			}
		},
		end: func(w *scene) {
			for _, n := range w.NodeIDs {
				w.After(w.RandDuration(2*time.Second), func() { w.Start(w.Machines[n]) })
			}
		},
	}
}

// split parts the machines into two sides that cannot talk.
func split(w *scene, there []metadata.NodeID, d time.Duration) Fault {
	side := make(map[metadata.NodeID]bool)
	for _, n := range there {
		side[n] = w.OneIn(2)
	}
	each := func(w *scene, by int) {
		for _, a := range there {
			for _, b := range there {
				if a != b && side[a] != side[b] {
					w.AdjustBlockCount(a, b, by)
				}
			}
		}
	}
	return Fault{What: fmt.Sprintf("the network is split: %v", side), For: d, begin: func(w *scene) { each(w, 1) }, end: func(w *scene) { each(w, -1) }}
}

func oneWay(a, b metadata.NodeID, d time.Duration) Fault {
	return Fault{What: fmt.Sprintf("nothing of n%d reaches n%d", a, b), For: d,
		begin: func(w *scene) { w.AdjustBlockCount(a, b, 1) }, end: func(w *scene) { w.AdjustBlockCount(a, b, -1) }}
}

// flapping cuts a machine off and connects it again, several times.
func flapping(n metadata.NodeID, d time.Duration) Fault {
	const times = 6
	return Fault{What: fmt.Sprintf("the network of n%d flaps", n), begin: func(w *scene) {
		for i := range times {
			begin := d * time.Duration(i) / times
			end := begin + w.RandDuration(d/times)
			w.After(begin, func() {
				if !w.Healed {
					w.After(end-begin, w.Isolate(n))
				}
			})
		}
	}}
}

func noisy(n world.Noise, d time.Duration) Fault {
	return Fault{What: fmt.Sprintf("the network is bad: %+v", n), For: d,
		begin: func(w *scene) { w.Network.Noise = append(w.Network.Noise, n) },
		end: func(w *scene) {
			for i, other := range w.Network.Noise {
				if other == n {
					w.Network.Noise = append(w.Network.Noise[:i:i], w.Network.Noise[i+1:]...)
					return
				}
			}
		},
	}
}

func slowDisk(n metadata.NodeID, d time.Duration) Fault {
	return Fault{What: fmt.Sprintf("the disk of n%d is slow", n), For: d,
		begin: func(w *scene) { w.Machines[n].Disk.Slow = true }, end: func(w *scene) { w.Machines[n].Disk.Slow = false }}
}

// fullDisk has every write fail: the process ends, and comes back when there is room.
func fullDisk(n metadata.NodeID, d time.Duration) Fault {
	return Fault{What: fmt.Sprintf("the disk of n%d is full", n), For: d,
		begin: func(w *scene) {
			w.Machines[n].MayExit = true
			w.Machines[n].Disk.SetFull(true)
		},
		end: func(w *scene) {
			w.Machines[n].Disk.SetFull(false)
			w.Start(w.Machines[n])
		},
	}
}

// stumbling has machines die again and again right after they started, in the middle of elections.
func stumbling(w *scene, d time.Duration) Fault {
	times := 4 + w.RandIntN(8)
	return Fault{What: fmt.Sprintf("nodes are killed and started %d times", times), begin: func(w *scene) {
		for range times {
			at, n := w.RandDuration(d/2), w.Machines[w.NodeIDs[w.RandIntN(len(w.NodeIDs))]]
			w.After(at, func() {
				if w.Healed || n.Process == nil {
					return
				}
				w.Crash(n, world.CrashMode(w.RandIntN(2)), "it stumbles")
				w.After(w.RandDuration(30*time.Millisecond), func() { w.Start(n) })
			})
		}
	}}
}

// transfers has leaders hand their leaderships over, again and again.
func transfers(d time.Duration) Fault {
	return Fault{What: "leaderships are handed around", begin: func(w *scene) {
		for range 6 {
			w.After(w.RandDuration(d), func() {
				m := w.Machines[w.NodeIDs[w.RandIntN(len(w.NodeIDs))]]
				if w.Healed || m.Process == nil || m.Process.Node == nil || m.Process.Paused {
					return
				}
				p := m.Process
				w.RunInProcess(p, func() {
					for _, at := range w.Partitions() {
						part := p.Node.Image().Partition(at.Topic, at.Number)
						if part == nil {
							continue
						}
						if ref := p.Node.Replica(part.RaftGroup); ref != nil {
							ref.Send(&replica.TransferLeadership{})
						}
					}
				})
			})
		}
	}}
}

// deaf has clients lose connections, and with them the answers under way.
func deaf(permille int, d time.Duration) Fault {
	return Fault{What: fmt.Sprintf("%d in 1000 answers to clients are lost", permille), For: d,
		begin: func(w *scene) { w.ResponseLossPermille = permille }, end: func(w *scene) { w.ResponseLossPermille = 0 }}
}

// rot damages what one disk holds of partitions: a bit flips, or entries vanish. In one world it is
// always the same disk, so that a majority of every shard stays whole. The machine loses its power
// with it.
func rot(w *scene, d time.Duration) Fault {
	n := w.victim()
	vanish, near := w.OneIn(2), w.OneIn(2)
	what := fmt.Sprintf("bits flip on the disk of n%d", n)
	if vanish {
		what = fmt.Sprintf("entries vanish from the disk of n%d", n)
	}
	return Fault{What: what, For: d,
		begin: func(w *scene) {
			w.Crash(w.Machines[n], world.LoseUnsynced, what)
			w.CorruptEntries(w.Machines[n], vanish, near)
		},
		end: func(w *scene) { w.Start(w.Machines[n]) },
	}
}

// tornWrite takes a machine's power in the middle of its next write.
func tornWrite(n metadata.NodeID, l world.CrashMode, d time.Duration) Fault {
	what := fmt.Sprintf("n%d loses its power in the middle of a write", n)
	if l == world.TornWrite {
		what += " that its disk had said to be synced"
	}
	return Fault{What: what, For: d,
		begin: func(w *scene) {
			d := w.Machines[n].Disk
			d.CrashOnWrite, d.CrashMode = true, l
		},
		end: func(w *scene) {
			w.Machines[n].Disk.CrashOnWrite = false
			// what it knew of the members may be torn, and those of its configuration gone
			w.UseJoinIfPeersRetired(w.Machines[n])
			w.Start(w.Machines[n])
		},
	}
}

// ambush has brokers killed or cut off that are asked something about a transaction.
func ambush(w *scene) Fault {
	times := 2 + w.RandIntN(6)
	return Fault{What: fmt.Sprintf("%d times whoever works on a transaction is killed or cut off", times), begin: func(w *scene) { w.PendingTxnCrashes += times }}
}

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

// Fault is a planned failure or operator action, with a start action and an optional end action.
type Fault struct {
	Number       int // 1-based position in the plan
	At           time.Duration
	Duration     time.Duration
	Description  string
	afterHealing bool // injected after all other faults are healed
	begin        func(*simulation)
	end          func(*simulation)

	operation *opsplan.Operation // set for an operator action
}

// unscheduled is the start time of a sequential operation that has not yet run.
const unscheduled time.Duration = math.MaxInt64

// String returns a one-line description.
func (f Fault) String() string {
	if f.At == unscheduled {
		return fmt.Sprintf("#%d: %s", f.Number, f.Description)
	}
	if f.Duration == 0 { // no scheduled end
		return fmt.Sprintf("#%d at %s: %s", f.Number, f.At.Round(time.Millisecond), f.Description)
	}
	return fmt.Sprintf("#%d at %s for %s: %s",
		f.Number, f.At.Round(time.Millisecond), f.Duration.Round(time.Millisecond), f.Description)
}

// buildPlan generates all faults and operations before the run, so that minimization can exclude
// some.
func (sim *simulation) buildPlan() []Fault {
	plan := sim.planOperations()
	if sim.Options.Operations == 0 {
		plan = append(plan, sim.planFaults(plan)...)
		slices.SortStableFunc(plan, func(a, b Fault) int { return cmp.Compare(a.At, b.At) })
	}

	for i := range plan {
		plan[i].Number = i + 1
	}
	return plan
}

// planFaults generates random faults, accounting for nodes that the operations add.
func (sim *simulation) planFaults(operations []Fault) (plan []Fault) {
	// Fault frequency varies by seed.
	gap := (1500*time.Millisecond + sim.RandDuration(9*time.Second)) * time.Duration(sim.TimeScale)
	for at := 4*time.Second + sim.RandDuration(gap); at < sim.Options.Duration; at += sim.RandDuration(2 * gap) {
		nodes := slices.Clone(sim.NodeIDs)
		for _, f := range operations {
			if f.operation.Kind == "join" && f.At < at {
				nodes = append(nodes, metadata.NodeID(f.operation.Node))
			}
		}

		f := sim.randomFault(nodes)
		f.At = at
		plan = append(plan, f)
	}

	if f, ok := sim.randomFinalFault(); ok {
		f.At = sim.Options.Duration
		plan = append(plan, f)
	}
	return plan
}

// randomFault selects one of the scenario's fault types and targets the given nodes.
func (sim *simulation) randomFault(nodes []metadata.NodeID) Fault {
	target := nodes[sim.RandIntN(len(nodes))]
	other := nodes[sim.RandIntN(len(nodes))]
	duration := 200*time.Millisecond + sim.RandDuration(12*time.Second)

	faultTypes := sim.scenario.faults
	if faultTypes == nil {
		faultTypes = defaultFaults
	}

	if sim.scenario.transactional && sim.OneIn(6) {
		return txnCrashFault(sim)
	}

	switch t := faultTypes[sim.RandIntN(len(faultTypes))]; {
	case t == faultPowerLoss, t.losesDurableData() && !sim.toleratesDiskLoss():
		return crashFault(target, world.LoseUnsynced, duration)
	case t == faultKill:
		return crashFault(target, world.KeepUnsyncedPrefix, duration)
	case t == faultPartition:
		return partitionFault(sim, nodes, duration)
	case t == faultOneWayPartition:
		return oneWayPartitionFault(target, other, duration)
	case t == faultClockJump && !sim.scenario.noClockJumps:
		return clockJumpFault(sim, target, duration)
	default:
		return sim.newSimpleFault(t, target, duration)
	}
}

// newSimpleFault builds a single-node or cluster-wide fault.
func (sim *simulation) newSimpleFault(t faultType, n metadata.NodeID, duration time.Duration) Fault {
	switch t {
	case faultClusterPowerLoss:
		return clusterPowerLossFault(duration)
	case faultFlapping:
		return flappingFault(n, duration)
	case faultUnreliableNetwork:
		return unreliableNetworkFault(world.Noise{
			Loss:    sim.RandIntN(60),
			Repeat:  sim.RandIntN(40),
			Reorder: sim.RandIntN(100),
			Delay:   sim.RandDuration(30 * time.Millisecond),
		}, duration)
	case faultSlowLinks:
		return slowLinksFault(2_000<<sim.RandIntN(8), duration)
	case faultSlowDisk:
		return slowDiskFault(n, duration)
	case faultFullDisk:
		return fullDiskFault(n, duration)
	case faultResponseLoss:
		return responseLossFault(20+sim.RandIntN(300), duration)
	case faultCorruption:
		return corruptionFault(sim, duration)
	case faultDamage:
		return damageFault(sim, duration)
	case faultPausedDisk:
		return pausedDiskFault(sim, n, duration)
	case faultCrashLoop:
		return crashLoopFault(sim, duration)
	case faultMisconfiguredNode:
		return misconfiguredNodeFault(sim, duration)
	case faultHold:
		return holdFault(sim.RandIntN(math.MaxInt32), 4*duration)
	case faultBucket:
		return bucketFault(min(100+sim.RandIntN(1400), 1000), duration)
	case faultPause:
		return pauseFault(n, duration)
	case faultCrashOnWrite:
		return crashOnWriteFault(n, world.KeepUnsyncedPrefix, duration)
	case faultTornWrite:
		return crashOnWriteFault(sim.diskFaultNode(), world.TornWrite, duration)
	case faultShutdown:
		return shutdownFault(n, duration)
	default:
		return leaderTransferFault(duration)
	}
}

// schedulePlan schedules the start and end of each timed fault that is not excluded.
func (sim *simulation) schedulePlan(plan []Fault) {
	for _, f := range plan {
		if sim.IsExcluded(f.Number) || f.afterHealing || f.At == unscheduled {
			continue
		}

		sim.After(f.At, func() {
			if sim.Healed {
				return
			}

			sim.RecordEvent(sim.Clients, "fault begins")
			sim.Tracef(sim.Clients, "FAULT %s", f)
			f.begin(sim)
			if f.end != nil {
				sim.After(f.Duration, func() {
					if sim.Healed {
						return
					}
					sim.RecordEvent(sim.Clients, "fault ends")
					sim.Tracef(sim.Clients, "end of fault #%d: %s", f.Number, f.Description)
					f.end(sim)
				})
			}
		})
	}
}

func crashFault(n metadata.NodeID, mode world.CrashMode, d time.Duration) Fault {
	description := fmt.Sprintf("power failure on n%d", n)
	if mode == world.KeepUnsyncedPrefix {
		description = fmt.Sprintf("n%d is killed", n)
	}
	return Fault{Description: description, Duration: d,
		begin: func(w *simulation) { w.Crash(w.Machines[n], mode, description) },
		end:   func(w *simulation) { w.Start(w.Machines[n]) },
	}
}

// slowLinksFault limits the bandwidth of all bulk connections, so that their windows fill.
func slowLinksFault(bytesPerSecond int64, d time.Duration) Fault {
	return Fault{Description: fmt.Sprintf("all links carry %d bytes per second", bytesPerSecond), Duration: d,
		begin: func(w *simulation) { w.Network.BytesPerSecond = bytesPerSecond },
		end:   func(w *simulation) { w.Network.BytesPerSecond = 0 },
	}
}

func clusterPowerLossFault(d time.Duration) Fault {
	return Fault{Description: "power failure on all nodes", Duration: d,
		begin: func(w *simulation) {
			for _, n := range w.NodeIDs {
				w.Crash(w.Machines[n], world.LoseUnsynced, "blackout")
			}
		},
		end: func(w *simulation) {
			for _, n := range w.NodeIDs {
				w.After(w.RandDuration(2*time.Second), func() { w.Start(w.Machines[n]) })
			}
		},
	}
}

// partitionFault splits the nodes into two random, disconnected groups.
func partitionFault(w *simulation, nodes []metadata.NodeID, d time.Duration) Fault {
	side := make(map[metadata.NodeID]bool)
	for _, n := range nodes {
		side[n] = w.OneIn(2)
	}

	adjustRoutes := func(w *simulation, delta int) {
		for _, a := range nodes {
			for _, b := range nodes {
				if a != b && side[a] != side[b] {
					w.AdjustBlockCount(a, b, delta)
				}
			}
		}
	}

	return Fault{
		Description: fmt.Sprintf("network partition: %v", side),
		Duration:    d,
		begin:       func(w *simulation) { adjustRoutes(w, 1) },
		end:         func(w *simulation) { adjustRoutes(w, -1) },
	}
}

func oneWayPartitionFault(a, b metadata.NodeID, d time.Duration) Fault {
	return Fault{
		Description: fmt.Sprintf("traffic from n%d to n%d is blocked", a, b),
		Duration:    d,
		begin:       func(w *simulation) { w.AdjustBlockCount(a, b, 1) },
		end:         func(w *simulation) { w.AdjustBlockCount(a, b, -1) },
	}
}

// flappingFault repeatedly isolates and reconnects a node.
func flappingFault(n metadata.NodeID, d time.Duration) Fault {
	const times = 6
	return Fault{Description: fmt.Sprintf("the network of n%d flaps", n), begin: func(w *simulation) {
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

func unreliableNetworkFault(n world.Noise, d time.Duration) Fault {
	return Fault{Description: fmt.Sprintf("unreliable network: %+v", n), Duration: d,
		begin: func(w *simulation) { w.Network.Noise = append(w.Network.Noise, n) },
		end: func(w *simulation) {
			for i, other := range w.Network.Noise {
				if other == n {
					w.Network.Noise = append(w.Network.Noise[:i:i], w.Network.Noise[i+1:]...)
					return
				}
			}
		},
	}
}

func slowDiskFault(n metadata.NodeID, d time.Duration) Fault {
	return Fault{
		Description: fmt.Sprintf("the disk of n%d is slow", n),
		Duration:    d,
		begin:       func(w *simulation) { w.Machines[n].Disk.Slow = true },
		end:         func(w *simulation) { w.Machines[n].Disk.Slow = false },
	}
}

// fullDiskFault fails all writes, which terminates the process until space is available.
func fullDiskFault(n metadata.NodeID, d time.Duration) Fault {
	return Fault{Description: fmt.Sprintf("the disk of n%d is full", n), Duration: d,
		begin: func(w *simulation) {
			w.Machines[n].MayExit = true
			w.Machines[n].Disk.SetFull(true)
		},
		end: func(w *simulation) {
			w.Machines[n].Disk.SetFull(false)
			w.Start(w.Machines[n])
		},
	}
}

// crashLoopFault crashes and restarts nodes in quick succession to interrupt elections.
func crashLoopFault(w *simulation, d time.Duration) Fault {
	times := 4 + w.RandIntN(8)
	return Fault{Description: fmt.Sprintf("nodes are killed and started %d times", times), begin: func(w *simulation) {
		for range times {
			at := w.RandDuration(d / 2)
			m := w.Machines[w.NodeIDs[w.RandIntN(len(w.NodeIDs))]]
			w.After(at, func() {
				if w.Healed || m.Process == nil {
					return
				}
				w.Crash(m, world.CrashMode(w.RandIntN(2)), "crash loop")
				w.After(w.RandDuration(30*time.Millisecond), func() { w.Start(m) })
			})
		}
	}}
}

// leaderTransferFault triggers repeated leadership transfers.
func leaderTransferFault(d time.Duration) Fault {
	return Fault{Description: "repeated leadership transfers", begin: func(w *simulation) {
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

// responseLossFault closes client connections and drops their in-flight responses.
func responseLossFault(permille int, d time.Duration) Fault {
	return Fault{
		Description: fmt.Sprintf("%d in 1000 client responses are lost", permille),
		Duration:    d,
		begin:       func(w *simulation) { w.ResponseLossPermille = permille },
		end:         func(w *simulation) { w.ResponseLossPermille = 0 },
	}
}

// corruptionFault cuts a node's power and corrupts or removes partition log entries. A run always
// targets the same node, so every Raft group retains an intact quorum.
func corruptionFault(w *simulation, d time.Duration) Fault {
	n := w.diskFaultNode()
	remove, nearTail := w.OneIn(2), w.OneIn(2)
	description := fmt.Sprintf("bits flip on the disk of n%d", n)
	if remove {
		description = fmt.Sprintf("log entries are removed from the disk of n%d", n)
	}
	return Fault{Description: description, Duration: d,
		begin: func(w *simulation) {
			w.Crash(w.Machines[n], world.LoseUnsynced, description)
			w.CorruptEntries(w.Machines[n], remove, nearTail)
		},
		end: func(w *simulation) { w.Start(w.Machines[n]) },
	}
}

// crashOnWriteFault cuts a node's power during its next write.
func crashOnWriteFault(n metadata.NodeID, mode world.CrashMode, d time.Duration) Fault {
	description := fmt.Sprintf("power failure on n%d during a write", n)
	if mode == world.TornWrite {
		description += ", which is torn"
	}
	return Fault{Description: description, Duration: d,
		begin: func(w *simulation) {
			disk := w.Machines[n].Disk
			disk.CrashOnWrite = true
			disk.CrashMode = mode
		},
		end: func(w *simulation) {
			w.Machines[n].Disk.CrashOnWrite = false
			// The stored membership may be torn, and the configured peers may have been retired.
			w.UseJoinIfPeersRetired(w.Machines[n])
			w.Start(w.Machines[n])
		},
	}
}

// txnCrashFault crashes or isolates brokers while they handle transactional requests.
func txnCrashFault(w *simulation) Fault {
	times := 2 + w.RandIntN(6)
	return Fault{
		Description: fmt.Sprintf("%d crashes or partitions during transactional requests", times),
		begin:       func(w *simulation) { w.PendingTxnCrashes += times },
	}
}

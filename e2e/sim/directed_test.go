package sim

import (
	"testing"
	"time"

	"github.com/troupe-mq/troupe/e2e/sim/world"
)

// adminClientIndex is the plan index of the admin client in defaultWorkloads.
const adminClientIndex = -5

// runScripted runs a simulation with only the faults that script injects and without the excluded
// clients.
func runScripted(t *testing.T, script func(*simulation), exclude ...int) {
	t.Helper()
	r := run(world.Options{Seed: 1, Scenario: "basic", Trace: true, Exclude: exclude}, func(w *simulation) []Fault {
		w.startCluster()
		script(w)
		return nil
	})
	for _, v := range r.Violations {
		t.Error(v)
	}
	if t.Failed() {
		for _, line := range r.Trace[max(0, len(r.Trace)-40):] {
			t.Log(line)
		}
	}
}

// Group members crash while the clocks are 30 minutes ahead, and the clocks are then corrected. The
// jump must not extend their session timeouts.
func TestSessionTimeoutIgnoresClockJumps(t *testing.T) {
	runScripted(t, func(w *simulation) {
		set := func(skew time.Duration) {
			for _, m := range w.Members() {
				m.Skew = skew
			}
		}
		w.TimeScale = 1
		w.Run(world.Instant(20 * time.Second))
		set(30 * time.Minute)
		w.Run(world.Instant(40 * time.Second))
		if w.LastAssignedAt < world.Instant(5*time.Second) {
			t.Fatal("the group never received an assignment")
		}
		w.KillMembers = true
		w.Run(world.Instant(41 * time.Second))
		w.KillMembers = false
		w.Run(world.Instant(42 * time.Second))
		set(0)
		w.Run(world.Instant(70 * time.Second))
		if w.LastAssignedAt < world.Instant(42*time.Second) {
			t.Errorf("last assignment was at %s; the group is still waiting for crashed members",
				time.Duration(w.LastAssignedAt))
		}
	})
}

// A disk loses entire replicas that the metadata lists as initial members. Recreating them would
// let them vote twice, with logs that lack acknowledged entries.
func TestLostInitialReplicaIsNotRecreated(t *testing.T) {
	runScripted(t, func(w *simulation) {
		w.TimeScale = 1
		w.Run(world.Instant(20 * time.Second))
		loseReplicasAndExpectReplacement(t, w, w.Machines[0])
	})
}

// A disk loses its record of the highest created replica ID. The node must rebuild it, so that a
// later replica loss is detected.
func TestLostInitialReplicaIsNotRecreatedAfterMarkerLoss(t *testing.T) {
	runScripted(t, func(w *simulation) {
		w.TimeScale = 1
		m := w.Machines[0]
		w.Run(world.Instant(20 * time.Second))
		w.Crash(m, world.KeepUnsyncedPrefix, "highest created replica ID lost")
		m.Disk.Store.Reopen()
		if err := m.Disk.Store.SetMaxCreatedReplica(0); err != nil {
			t.Fatal(err)
		}
		w.Start(m)
		w.Run(w.Now.Plus(10 * time.Second))
		loseReplicasAndExpectReplacement(t, w, m)
	}, adminClientIndex)
}

// loseReplicasAndExpectReplacement erases m's partition replicas and verifies that they are
// replaced.
func loseReplicasAndExpectReplacement(t *testing.T, w *simulation, m *world.Machine) {
	t.Helper()
	w.Crash(m, world.KeepUnsyncedPrefix, "partition replicas erased")
	if n := w.LosePartitionReplicas(m); n == 0 {
		t.Fatal("setup: the node has no partition replicas")
	}
	w.Start(m)
	w.Run(w.Now.Plus(40 * time.Second))
	if n := m.Process.Node.Status().Quarantined; n > 0 {
		t.Errorf("%d replicas were not replaced", n)
	}
}

// An initial member in join mode is restored from a backup without a metadata checkpoint. It knows
// no peer that can validate its disk at startup, so it detects the rollback only later. It must not
// exit repeatedly for the same rollback.
func TestDiskRollbackDoesNotCauseRestartLoop(t *testing.T) {
	runScripted(t, func(w *simulation) {
		w.TimeScale = 1
		m := w.Machines[0]
		for w.Checks.ClusterID == "" {
			w.Run(w.Now.Plus(100 * time.Millisecond))
		}
		backup := m.Disk.Store.Backup()
		w.Run(world.Instant(40 * time.Second))
		w.Crash(m, world.KeepUnsyncedPrefix, "restoring disk from an older copy")
		before := m.Disk.Store.Backup()
		m.Disk.Store.RestoreBackup(backup)
		w.RecordStateLoss(m, before, "disk restored from an older copy")
		m.MayExit, m.UseJoin = true, true
		startsBefore := m.StartCount
		w.Start(m)
		w.Run(world.Instant(70 * time.Second))
		if restarts := m.StartCount - startsBefore; restarts > 3 || m.Process == nil || !m.Process.Serving {
			t.Errorf("node started %d times, want it serving after at most 3 starts", restarts)
		}
	})
}

// A node that is still transferring leadership when the shutdown fault ends must be restarted.
func TestShutdownFaultRestartsSlowNode(t *testing.T) {
	runScripted(t, func(w *simulation) {
		w.TimeScale = 1
		w.Run(world.Instant(20 * time.Second))
		m, f := w.Machines[0], shutdownFault(0, 0)
		startsBefore := m.StartCount
		f.begin(w)
		f.end(w)
		w.Run(w.Now.Plus(10 * time.Second))
		if m.Process == nil || m.StartCount != startsBefore+1 {
			t.Errorf("got running=%v after %d starts, want true after 1", m.Process != nil, m.StartCount-startsBefore)
		}
	})
}

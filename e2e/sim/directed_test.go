package sim

import (
	"testing"
	"time"

	"github.com/troupe-mq/troupe/e2e/sim/world"
)

// admin is the client who creates topics, for those who do without: see everyday.
const admin = -5

// direct runs a world in which only what a story says goes wrong. Some clients can be left out.
func direct(t *testing.T, story func(*scene), without ...int) {
	t.Helper()
	r := run(world.Options{Seed: 1, Scenario: "plain", Trace: true, Exclude: without}, func(w *scene) []Fault {
		w.begun()
		story(w)
		return nil
	})
	for _, v := range r.Violations {
		t.Error(v)
	}
	if t.Failed() {
		for _, line := range r.Story[max(0, len(r.Story)-40):] {
			t.Log(line)
		}
	}
}

// TestASetClockEndsNoSessionAndKeepsNone: members of a group are killed while the clocks are half
// an hour ahead, and when the group waits for them to come back the clocks are set back. It waits
// for as long as it would have waited otherwise, and not for half an hour more.
func TestASetClockEndsNoSessionAndKeepsNone(t *testing.T) {
	direct(t, func(w *scene) {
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
			t.Fatal("the group was never assigned")
		}
		w.KillMembers = true
		w.Run(world.Instant(41 * time.Second))
		w.KillMembers = false
		w.Run(world.Instant(42 * time.Second))
		set(0)
		w.Run(world.Instant(70 * time.Second))
		if w.LastAssignedAt < world.Instant(42*time.Second) {
			t.Errorf("the group was last assigned at %s: it still waits for who is gone", time.Duration(w.LastAssignedAt))
		}
	})
}

// TestAFoundingReplicaBeginsOnce: a disk loses the newest part of what it held, and with it whole
// replicas that founded their shards. Nothing on it tells of them, and the metadata still has them
// as founders: if they began anew they would vote a second time, for a log without what they had
// acknowledged.
func TestAFoundingReplicaBeginsOnce(t *testing.T) {
	direct(t, func(w *scene) {
		w.TimeScale = 1
		w.Run(world.Instant(20 * time.Second))
		forgets(t, w, w.Machines[0])
	})
}

// TestAFoundingReplicaBeginsOnceThoughNobodyNotedIt: a disk has replicas that founded their shards,
// and its note of them is gone. It must be there again when the disk forgets them.
func TestAFoundingReplicaBeginsOnceThoughNobodyNotedIt(t *testing.T) {
	direct(t, func(w *scene) {
		w.TimeScale = 1
		m := w.Machines[0]
		w.Run(world.Instant(20 * time.Second))
		w.Crash(m, world.KeepUnsyncedPrefix, "its disk loses the note of which replicas began")
		m.Disk.Store.Reopen()
		if err := m.Disk.Store.SetMaxCreatedReplica(0); err != nil {
			t.Fatal(err)
		}
		w.Start(m)
		w.Run(w.Now.Plus(10 * time.Second))
		forgets(t, w, m)
	}, admin)
}

// forgets has a disk lose all replicas of partitions, and expects that others take their place.
func forgets(t *testing.T, w *scene, m *world.Machine) {
	t.Helper()
	w.Crash(m, world.KeepUnsyncedPrefix, "its disk loses what was written last")
	if n := w.LosePartitionReplicas(m); n == 0 {
		t.Fatal("there was no replica to be forgotten")
	}
	w.Start(m)
	w.Run(w.Now.Plus(40 * time.Second))
	if n := m.Process.Node.Status().Quarantined; n > 0 {
		t.Errorf("%d replicas were not replaced", n)
	}
}

// TestADiskThatWentBackIsGivenUpOnce: a founder that is told to join, no longer who the founders
// are, gets a copy of its disk that holds no checkpoint of the metadata. So it knows nobody who
// could look at its disk when it starts, and hears only later that it went back in time. It must
// not come to the same end again and again.
func TestADiskThatWentBackIsGivenUpOnce(t *testing.T) {
	direct(t, func(w *scene) {
		w.TimeScale = 1
		m := w.Machines[0]
		for w.Checks.ClusterID == "" {
			w.Run(w.Now.Plus(100 * time.Millisecond))
		}
		copied := m.Disk.Store.Backup()
		w.Run(world.Instant(40 * time.Second))
		w.Crash(m, world.KeepUnsyncedPrefix, "its disk is replaced by an older copy")
		before := m.Disk.Store.Backup()
		m.Disk.Store.RestoreBackup(copied)
		w.RecordStateLoss(m, before, "its disk is an older copy")
		m.MayExit, m.UseJoin = true, true
		lives := m.StartCount
		w.Start(m)
		w.Run(world.Instant(70 * time.Second))
		if again := m.StartCount - lives; again > 3 || m.Process == nil || !m.Process.Serving {
			t.Errorf("it was started %d times", again)
		}
	})
}

// A node that still hands its leaderships over when its time off has passed is not off for ever.
func TestANodeThatIsSlowToShutDownIsStartedAgain(t *testing.T) {
	direct(t, func(w *scene) {
		w.TimeScale = 1
		w.Run(world.Instant(20 * time.Second))
		m, f := w.Machines[0], shutdown(0, 0)
		lives := m.StartCount
		f.begin(w)
		f.end(w)
		w.Run(w.Now.Plus(10 * time.Second))
		if m.Process == nil || m.StartCount != lives+1 {
			t.Errorf("it runs: %v, and was started %d times", m.Process != nil, m.StartCount-lives)
		}
	})
}

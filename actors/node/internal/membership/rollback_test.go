package membership

import (
	"log/slog"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
)

func TestDetectRollback(t *testing.T) {
	known := storage.Run{Incarnation: 7, Number: 5, ID: 500, DurableVersion: 1000}
	for _, c := range []struct {
		name       string
		report     runReport
		rolledBack bool
	}{
		{"same run, higher version", runReport{
			storage.Run{Incarnation: 7, Number: 5, ID: 500, DurableVersion: 1100}, 900,
		}, false},
		{"same run, delayed report", runReport{
			storage.Run{Incarnation: 7, Number: 5, ID: 500, DurableVersion: 950}, 900,
		}, false},
		{"the next run", runReport{storage.Run{Incarnation: 7, Number: 6, ID: 600, DurableVersion: 1001}, 1000}, false},
		{"a later run", runReport{storage.Run{Incarnation: 7, Number: 9, ID: 900, DurableVersion: 2001}, 2000}, false},
		{"another disk", runReport{storage.Run{Incarnation: 8, Number: 1, ID: 1, DurableVersion: 1}, 0}, false},
		{"disk copy predates the run", runReport{
			storage.Run{Incarnation: 7, Number: 5, ID: 501, DurableVersion: 901}, 900,
		}, true},
		{"much older disk copy", runReport{
			storage.Run{Incarnation: 7, Number: 3, ID: 301, DurableVersion: 301}, 300,
		}, true},
		{"copy taken during the run", runReport{
			storage.Run{Incarnation: 7, Number: 6, ID: 600, DurableVersion: 1050}, 950,
		}, true},
		{"copy taken during the run, with many later writes", runReport{
			storage.Run{Incarnation: 7, Number: 6, ID: 600, DurableVersion: 9000}, 950,
		}, true},
	} {
		if err := detectRollback(known, c.report); (err != nil) != c.rolledBack {
			t.Errorf("%s: %v", c.name, err)
		}
	}
	if err := detectRollback(storage.Run{}, runReport{storage.Run{Incarnation: 7, Number: 1, ID: 1}, 0}); err != nil {
		t.Errorf("unknown node: got %v, want nil", err)
	}
}

func TestPeerRunsRetainHighestVersion(t *testing.T) {
	l := peerRuns{runs: map[storage.NodeID]storage.Run{}}
	run := func(number, id, version, opened uint64) runReport {
		return runReport{storage.Run{Incarnation: 7, Number: number, ID: id, DurableVersion: version}, opened}
	}

	l.record(3, run(1, 100, 10, 0).Run)
	l.recordProgress(3, run(1, 100, 90, 0).Run)
	l.recordProgress(3, run(1, 100, 50, 0).Run)   // delayed report
	l.recordProgress(3, run(2, 200, 500, 90).Run) // ignored: the run has not been checked
	if got := l.snapshot()[3]; got.DurableVersion != 90 || got.ID != 100 {
		t.Fatalf("got %+v, want run 100 at version 90", got)
	}

	if err := l.check(3, run(2, 201, 60, 60)); err == nil {
		t.Fatal("rollback from version 90 to 60 was accepted")
	}
	if err := l.check(3, run(2, 200, 91, 90)); err != nil {
		t.Fatalf("next run: %v", err)
	}

	l.record(3, run(2, 200, 91, 90).Run)
	if err := l.check(3, run(1, 100, 90, 0)); err == nil {
		t.Fatal("the previous run was accepted")
	}
}

// stoppedClock is a runtime whose time only the test advances.
type stoppedClock struct {
	actors.Goroutines
	now time.Time
}

func (c *stoppedClock) Now() time.Time { return c.now }

// A peer reports the last write before an idle period after this node has persisted its record.
func TestPeerRunsPersistedAfterLastLocalWrite(t *testing.T) {
	clock := &stoppedClock{now: time.Unix(1000, 0)}
	nodeCtx := nodectx.New(nodectx.Options{ID: 1, Runtime: clock, Log: slog.New(slog.DiscardHandler)})
	m := New(nodeCtx, Options{Disk: memory.New()})
	if err := m.LoadIdentity(); err != nil { // the local write
		t.Fatal(err)
	}

	report := runReport{Run: storage.Run{Incarnation: 7, Number: 1, ID: 30}}
	for second, want := range []bool{true, true, true, false} {
		report.DurableVersion++
		m.peerRuns.record(3, report.Run)

		if got := m.shouldPersistPeerRuns(); got != want {
			t.Fatalf("%d seconds after the write: got %v, want %v", second, got, want)
		}
		m.RewriteRecord()
		clock.now = clock.now.Add(runReportInterval)
	}
}

package status

import (
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors/node/health"
	"github.com/troupe-mq/troupe/storage"
)

func TestWaitsAreNamedOnceTheyLast(t *testing.T) {
	var w waits
	begin := time.Unix(1000, 0)
	at := func(ms int64) time.Time { return begin.Add(time.Duration(ms) * time.Millisecond) }
	electing := waiting{raftGroup: 7, replica: 70, phase: health.Electing}
	look := func(ms int64, wantNamed, wantOver int, found ...waiting) {
		t.Helper()
		named, over := w.look(at(ms), found)
		if len(named) != wantNamed || len(over) != wantOver {
			t.Errorf("after %d ms: named %v, over %v, want %d and %d", ms, named, over, wantNamed, wantOver)
		}
	}
	look(0, 0, 0, electing)
	look(health.StallThresholdMS-1, 0, 0, electing)
	if len(w.list()) != 0 {
		t.Errorf("named too early: %v", w.list())
	}
	look(health.StallThresholdMS, 1, 0, electing)
	changed := electing
	changed.detail = "more is known by now"
	look(health.StallThresholdMS+1000, 0, 0, changed)
	if l := w.list(); len(l) != 1 || l[0].MS != health.StallThresholdMS+1000 || l[0].Detail != changed.detail {
		t.Errorf("listed %+v", l)
	}
	look(health.StallThresholdMS+2000, 0, 1)
	look(health.StallThresholdMS+3000, 0, 0, electing) // it begins anew
	if len(w.list()) != 0 {
		t.Errorf("what was over counts on: %v", w.list())
	}
	other := waiting{raftGroup: 7, replica: 70, phase: health.NoQuorum}
	look(2*health.StallThresholdMS, 0, 0, other) // another phase begins anew too
}

// When a majority is down, all partitions of a node may wait. They are looked at every second.
func TestManyWaitsAreLookedAtQuickly(t *testing.T) {
	const many = 200_000 // to hold each against each other one would take minutes
	found := make([]waiting, many)
	for i := range found {
		found[i] = waiting{raftGroup: storage.RaftGroupID(i + 1), phase: health.Electing}
	}
	var w waits
	begin := time.Unix(1000, 0)
	w.look(begin, found)
	began := time.Now()
	for i := range 2 {
		named, _ := w.look(begin.Add(time.Duration(i+1)*time.Hour), found)
		if want := many * (1 - i); len(named) != want {
			t.Errorf("look %d names %d, want %d", i, len(named), want)
		}
	}
	if took := time.Since(began); took > 20*time.Second {
		t.Errorf("it took %v", took)
	}
}

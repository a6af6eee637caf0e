package status

import (
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
)

func TestStallReportedAfterThreshold(t *testing.T) {
	var w stallTracker
	begin := time.Unix(1000, 0)
	at := func(ms int64) time.Time { return begin.Add(time.Duration(ms) * time.Millisecond) }
	electing := activeWait{raftGroup: 7, replica: 70, phase: clusterhealth.Electing}
	check := func(ms int64, wantStarted, wantEnded int, found ...activeWait) {
		t.Helper()
		started, ended := w.update(at(ms), found)
		if len(started) != wantStarted || len(ended) != wantEnded {
			t.Errorf("after %d ms: started %v, ended %v, want %d and %d", ms, started, ended, wantStarted, wantEnded)
		}
	}
	check(0, 0, 0, electing)
	check(clusterhealth.StallThresholdMS-1, 0, 0, electing)
	if len(w.list()) != 0 {
		t.Errorf("stall reported before the threshold: %v", w.list())
	}
	check(clusterhealth.StallThresholdMS, 1, 0, electing)
	changed := electing
	changed.detail = "updated detail"
	check(clusterhealth.StallThresholdMS+1000, 0, 0, changed)
	if l := w.list(); len(l) != 1 || l[0].MS != clusterhealth.StallThresholdMS+1000 || l[0].Detail != changed.detail {
		t.Errorf("got %+v, want one stall with the updated detail", l)
	}
	check(clusterhealth.StallThresholdMS+2000, 0, 1)
	check(clusterhealth.StallThresholdMS+3000, 0, 0, electing) // the timer restarts
	if len(w.list()) != 0 {
		t.Errorf("ended stall is still listed: %v", w.list())
	}
	other := activeWait{raftGroup: 7, replica: 70, phase: clusterhealth.NoQuorum}
	check(2*clusterhealth.StallThresholdMS, 0, 0, other) // a phase change also restarts the timer
}

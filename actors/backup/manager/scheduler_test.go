package manager

import (
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors/backup"
	"github.com/troupe-mq/troupe/storage"
)

func TestSchedulerDueTime(t *testing.T) {
	now := time.UnixMilli(1e12)
	after := func(age time.Duration) (s schedulerState) {
		s.setLatest(backup.PointInfo{Time: now.Add(-age).UnixMilli()}, now)
		return s
	}
	for name, c := range map[string]struct {
		state schedulerState
		wait  time.Duration
	}{
		"recent point":            {after(10 * time.Second), 50 * time.Second},
		"point from a fast clock": {after(-time.Hour), time.Minute},
		"failure":                 {schedulerState{lastFailure: now, backoff: time.Second}, time.Second},
		"interval below backoff":  {schedulerState{lastFailure: now, backoff: time.Hour}, time.Minute},
	} {
		if due := now.Add(c.wait); c.state.isDue(due.Add(-1), time.Minute) || !c.state.isDue(due, time.Minute) {
			t.Errorf("%s: the backup is not due after exactly %v", name, c.wait)
		}
	}
}

func TestMarksPostponeCompactionTemporarily(t *testing.T) {
	now := time.UnixMilli(1e12)
	var marks markTable
	marks.add("old", now, map[storage.RaftGroupID]mark{1: {}})
	marks.add("new", now, map[storage.RaftGroupID]mark{2: {}, 3: {}})
	marks.release("old")
	marks.setUploaded("new", 3, true)
	if marks.isPending(now, 1) || !marks.isPending(now, 2) || marks.isPending(now, 3) {
		t.Errorf("got marks %+v, want only group 2 pending", marks.marks)
	}
	if _, ok := marks.get("old", now, 2); ok {
		t.Error("a superseded cut read the new mark")
	}
	if marks.isPending(now.Add(compactionLease), 2) {
		t.Error("the lease did not expire")
	}
	if marks.release("new"); marks.isPending(now, 2) {
		t.Error("the mark was not released")
	}
}

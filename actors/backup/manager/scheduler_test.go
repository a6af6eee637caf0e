package manager

import (
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors/backup"
	"github.com/troupe-mq/troupe/actors/replica"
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
	marks.begin("old", now, nil)
	marks.add("old", map[storage.RaftGroupID]mark{1: {}})
	marks.begin("new", now, nil)
	marks.add("new", map[storage.RaftGroupID]mark{2: {}, 3: {}})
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

type fakeRetainer struct{ on bool }

func (f *fakeRetainer) Send(message any) { f.on = message.(*replica.RetainLog).On }

func TestMarksRetainEntriesTemporarily(t *testing.T) {
	now := time.UnixMilli(1e12)
	for name, end := range map[string]func(*markTable){
		"uploaded":   func(m *markTable) { m.setUploaded("cut", 1, true) },
		"released":   func(m *markTable) { m.release("cut") },
		"superseded": func(m *markTable) { m.begin("next", now, nil) },
		"low disk":   func(m *markTable) { m.stopRetaining("cut") },
	} {
		var marks markTable
		r := new(fakeRetainer)
		marks.begin("cut", now, map[storage.RaftGroupID]retainer{1: r})
		marks.add("cut", map[storage.RaftGroupID]mark{1: {}})
		marks.setUploaded("cut", 1, false)
		marks.stopRetaining("other")
		if k, _ := marks.get("cut", now, 1); !r.on || !k.retained {
			t.Errorf("%s: the entries are not retained during the upload", name)
		}
		if !marks.isActive("cut", now) || marks.isActive("cut", now.Add(compactionLease)) {
			t.Errorf("%s: the cut is not active for exactly its lease", name)
		}
		end(&marks)
		if k, _ := marks.get("cut", now, 1); r.on || k.retained {
			t.Errorf("%s: the entries are still retained", name)
		}
	}
}

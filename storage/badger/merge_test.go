package badger

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestTransactionStallsOnlyForOverdueMerging(t *testing.T) {
	const small, short = 32 << 10, maxMergeStall / 4
	for name, c := range map[string]struct {
		overdue             bool
		packBytes, appended int64
		job, want           time.Duration
	}{
		"overdue":     {overdue: true, packBytes: small, appended: baseJobBytes, job: short, want: short},
		"slow read":   {overdue: true, packBytes: small, appended: baseJobBytes, job: time.Hour, want: maxMergeStall},
		"on schedule": {overdue: false, packBytes: small, appended: baseJobBytes, job: short, want: 0},
		"few appends": {overdue: true, packBytes: small, appended: baseJobBytes - small, job: short, want: 0},
		"large packs": {overdue: true, packBytes: smallPackBytes, appended: baseJobBytes, job: short, want: 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := maintenanceState{
				job:    &maintenanceJob{done: make(chan struct{})},
				merges: mergeState{overdue: c.overdue},
			}
			defer time.AfterFunc(c.job, func() { close(m.job.done) }).Stop()
			for range c.appended / c.packBytes {
				m.countAppendedPack(c.packBytes)
			}

			start := time.Now()
			m.stallForMerging()

			if got := time.Since(start); got != c.want {
				t.Errorf("%s: stalled for %v, want %v", name, got, c.want)
			}
		})
	}
}

func TestMergeRoundsStartAtDifferentTimes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const stores = 1000
		var perQuarter [4]int
		for range stores {
			elapsed := time.Since(newMergeState(time.Minute).lastRound)
			perQuarter[elapsed/(time.Minute/4)]++
		}

		for _, n := range perQuarter {
			if n < stores/10 {
				t.Fatalf("got %v first rounds per quarter of the interval, want an even spread", perQuarter)
			}
		}
	})
}

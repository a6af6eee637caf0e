package replica

import (
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors/monitoring/latency"
)

func TestEntryTimesRemainAccurateDuringLongLeadership(t *testing.T) {
	const last = 180 * 24 * 60 // one entry per minute
	timeOf := func(index uint64) latency.Timestamp { return latency.Timestamp(index * uint64(time.Minute)) }

	var times entryTimes
	times.reset(0)
	for i := uint64(1); i <= last; i++ {
		times.recordAppend(i, timeOf(i))
	}

	if n := len(times.samples); n > maxEntryTimes {
		t.Errorf("got %d samples, want at most %d", n, maxEntryTimes)
	}

	// A reported age is never too low, and at most a quarter too high.
	for i := uint64(last); i > 0; i-- {
		got := times.appendTime(i).NanosUntil(timeOf(last))
		want := timeOf(i).NanosUntil(timeOf(last))
		if got < want || got > want+want/4 {
			t.Fatalf("an entry of age %s is reported as %s old", time.Duration(want), time.Duration(got))
		}
	}
}

package world

import (
	"testing"
	"time"
)

// This test validates the assumed internal layout of time.Time.
func TestTimeWithMonotonic(t *testing.T) {
	before := timeWithMonotonic(startTime, time.Hour)
	// the clock was set back by a minute and a second
	after := timeWithMonotonic(startTime.Add(-time.Minute+time.Nanosecond), time.Hour+time.Second)
	if got := after.Sub(before); got != time.Second {
		t.Errorf("got monotonic difference %s, want 1s", got)
	}
	if !before.Before(after) || !before.Add(2*time.Second).After(after) {
		t.Error("comparisons do not use the monotonic clock")
	}
	if got := after.UnixNano() - before.UnixNano(); got != 1-time.Minute.Nanoseconds() {
		t.Errorf("got wall clock difference %d ns, want -1m+1ns", got)
	}
	if got := after.Round(0).Sub(before.Round(0)); got != 1-time.Minute {
		t.Errorf("got difference %s without monotonic readings, want -1m+1ns", got)
	}
}

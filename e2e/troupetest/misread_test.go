package troupetest

import (
	"testing"
	"time"
)

// A clock that was set shows another date, and as much time has passed as without that.
func TestMisread(t *testing.T) {
	for _, by := range []time.Duration{0, time.Hour, -time.Minute, 365 * 24 * time.Hour} {
		now := time.Now()
		wrong := shiftWallClock(now, by)
		if got := wrong.UnixNano() - now.UnixNano(); got != int64(by) || wrong.Sub(now) != 0 {
			t.Errorf("%s: it shows %s more, and measures %s", by, time.Duration(got), wrong.Sub(now))
		}
	}
}

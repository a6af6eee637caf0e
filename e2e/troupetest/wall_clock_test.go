package troupetest

import (
	"testing"
	"time"
)

// shiftWallClock changes the wall clock reading but not the monotonic reading.
func TestShiftWallClock(t *testing.T) {
	for _, skew := range []time.Duration{0, time.Hour, -time.Minute, 365 * 24 * time.Hour} {
		now := time.Now()
		shifted := shiftWallClock(now, skew)
		if got := shifted.UnixNano() - now.UnixNano(); got != int64(skew) || shifted.Sub(now) != 0 {
			t.Errorf("want wall shift %s and no monotonic shift, got %s and %s",
				skew, time.Duration(got), shifted.Sub(now))
		}
	}
}

package backupmgr

import (
	"math"
	"testing"
	"time"
)

func TestUploadThrottleSpacesConcurrentUploads(t *testing.T) {
	const mib = 1 << 20
	var throttle uploadThrottle
	now := time.Unix(1000, 0)
	for i := range 4 {
		want := time.Duration(i) * 2 * time.Second
		// The limiter allows a burst of 100 ms.
		if got := throttle.reserve(now, 4*mib, 2*mib); (got - want).Abs() > 100*time.Millisecond {
			t.Errorf("upload %d: got a delay of %v, want %v", i, got, want)
		}
	}
	if got := throttle.reserve(now, 4*mib, math.MaxInt64); got != 0 {
		t.Errorf("got a delay of %v without a limit, want 0", got)
	}
	if got := throttle.reserve(now.Add(9*time.Second), 4*mib, 2*mib); got != 0 {
		t.Errorf("got a delay of %v after an idle period, want 0", got)
	}
}

package nanosleep

import (
	"time"

	"golang.org/x/sys/unix"
)

// Until sleeps using nanosleep. Go timers in an idle process have a resolution of about 1 ms,
// which is comparable to the measured latencies.
func Until(at time.Time) {
	for left := time.Until(at); left > 0; left = time.Until(at) {
		t := unix.NsecToTimespec(int64(left))
		_ = unix.Nanosleep(&t, nil) // the loop retries after an interruption
	}
}

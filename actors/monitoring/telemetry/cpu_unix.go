//go:build unix

package telemetry

import "golang.org/x/sys/unix"

// cpuSeconds returns the process's total user and system CPU time.
func cpuSeconds() float64 {
	var u unix.Rusage
	if unix.Getrusage(unix.RUSAGE_SELF, &u) != nil {
		return 0
	}
	return float64(u.Utime.Nano()+u.Stime.Nano()) / 1e9
}

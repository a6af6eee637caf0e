//go:build unix

package telemetry

import "golang.org/x/sys/unix"

// readCPUTime collects the process's user and system CPU time.
func readCPUTime(_ *scrapeData, p *pointSet) {
	var u unix.Rusage
	if unix.Getrusage(unix.RUSAGE_SELF, &u) != nil {
		return
	}
	p.addValue(float64(u.Utime.Nano())/1e9, "user")
	p.addValue(float64(u.Stime.Nano())/1e9, "system")
}

// Package cputime measures CPU time in tests. Unlike elapsed time, it does not depend on machine
// load. The package is under storage so that all higher-level packages can import it.
package cputime

import (
	"syscall"
	"testing"
	"time"
)

// Time returns the CPU time that the process uses while work runs. It includes all goroutines, so
// the test must not run in parallel.
func Time(t testing.TB, work func()) time.Duration {
	t.Helper()
	before := processCPUTime(t)
	work()
	return processCPUTime(t) - before
}

func processCPUTime(t testing.TB) time.Duration {
	t.Helper()
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		t.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

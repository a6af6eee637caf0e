// Package cputime tells a test how much work something was. By the clock that would depend on who
// else wants the processors. It lies on this floor so that the tests of those above can have it.
package cputime

import (
	"syscall"
	"testing"
	"time"
)

// Time returns the processor time that the whole process uses while work runs: waiting does not
// count, and other goroutines do, so the test must not be a parallel one.
func Time(t testing.TB, work func()) time.Duration {
	t.Helper()
	before := used(t)
	work()
	return used(t) - before
}

func used(t testing.TB) time.Duration {
	t.Helper()
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		t.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

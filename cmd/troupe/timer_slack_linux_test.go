package main

import (
	"errors"
	"runtime"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestTimerSlackRaisedUnlessOperatorChoseIt(t *testing.T) {
	original := threadTimerSlack(t)
	setProcessTimerSlack(t, original) // skips the test in a cgo build
	defer setProcessTimerSlack(t, original)

	// With this lock, raiseTimerSlack runs on a different thread than the check.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()

	for _, test := range []struct{ inherited, want time.Duration }{
		{50 * time.Microsecond, time.Millisecond},
		{49 * time.Microsecond, 49 * time.Microsecond},
		{2 * time.Millisecond, 2 * time.Millisecond},
	} {
		setProcessTimerSlack(t, test.inherited)

		result := make(chan error)
		go func() { result <- raiseTimerSlack() }()
		if err := <-result; err != nil {
			t.Fatal(err)
		}

		if got := threadTimerSlack(t); got != test.want {
			t.Errorf("inherited slack of %v: got %v, want %v", test.inherited, got, test.want)
		}
	}
}

func threadTimerSlack(t *testing.T) time.Duration {
	t.Helper()
	slack, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
	if err != nil {
		t.Skip("the kernel has no timer slack:", err)
	}
	return time.Duration(slack)
}

func setProcessTimerSlack(t *testing.T, slack time.Duration) {
	t.Helper()
	_, _, errno := syscall.AllThreadsSyscall(syscall.SYS_PRCTL, unix.PR_SET_TIMERSLACK, uintptr(slack), 0)
	if errors.Is(errno, syscall.ENOTSUP) {
		t.Skip("requires a build without cgo")
	}
	if errno != 0 {
		t.Fatal(errno)
	}
}

package main

import (
	"fmt"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	linuxDefaultTimerSlack = 50 * time.Microsecond
	serverTimerSlack       = time.Millisecond
)

// raiseTimerSlack allows the kernel to extend the microsecond sleeps of the Go runtime, which saves
// context switches (ADR 3). It affects all current and future threads, so a broker that is embedded
// in another program must not do this. In a cgo build, it fails with ENOTSUP.
func raiseTimerSlack() error {
	inherited, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
	if err != nil {
		return fmt.Errorf("read timer slack: %w", err)
	}
	if time.Duration(inherited) != linuxDefaultTimerSlack {
		return nil // The operator has chosen a value.
	}

	// The slack is per thread. The runtime's sysmon thread sleeps most often, and runs no goroutine
	// that could call prctl.
	_, _, errno := syscall.AllThreadsSyscall(syscall.SYS_PRCTL, unix.PR_SET_TIMERSLACK, uintptr(serverTimerSlack), 0)
	if errno != 0 {
		return fmt.Errorf("set timer slack on all threads, which requires a build without cgo: %w", errno)
	}
	return nil
}

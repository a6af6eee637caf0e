package timerslack

import (
	"errors"
	"fmt"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// usual is the slack that Linux gives a process for which nobody has chosen another.
const usual = 50 * time.Microsecond

// Gather gives all threads of the process Slack, and those that they start. An error says why they
// keep what they have, with which everything works, too. See PR_SET_TIMERSLACK(2const).
func Gather() error {
	has, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
	if err != nil {
		return fmt.Errorf("asking for the timer slack: %w", err)
	}
	if time.Duration(has) != usual {
		return fmt.Errorf("the process was started with a timer slack of %v", time.Duration(has))
	}
	// Go's monitor is among them, which runs no goroutine and so cannot be asked.
	switch _, _, failed := syscall.AllThreadsSyscall(syscall.SYS_PRCTL, unix.PR_SET_TIMERSLACK, uintptr(Slack), 0); failed {
	case 0:
		return nil
	case syscall.ENOTSUP:
		return errors.New("a build with cgo cannot set its timer slack: build with CGO_ENABLED=0")
	default:
		return fmt.Errorf("setting the timer slack: %w", failed)
	}
}

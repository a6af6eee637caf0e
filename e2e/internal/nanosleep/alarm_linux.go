package nanosleep

import (
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// Alarm is a high-resolution timer based on timerfd and the network poller. Go timers have
// millisecond resolution in an idle process, and sleeping in a system call would occupy a scheduler
// P.
type Alarm struct{ timer *os.File }

// NewAlarm returns an Alarm for one goroutine. The caller must close it.
func NewAlarm() (Alarm, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return Alarm{}, os.NewSyscallError("timerfd_create", err)
	}
	return Alarm{os.NewFile(uintptr(fd), "timer")}, nil
}

// Await blocks until at.
func (a Alarm) Await(at time.Time) error {
	left := time.Until(at)
	if left <= 0 {
		return nil
	}

	raw, err := a.timer.SyscallConn()
	if err != nil {
		return err
	}

	once := unix.ItimerSpec{Value: unix.NsecToTimespec(int64(left))}
	var setErr error
	err = raw.Control(func(fd uintptr) { setErr = unix.TimerfdSettime(int(fd), 0, &once, nil) })
	if err != nil {
		return err
	}
	if setErr != nil {
		return os.NewSyscallError("timerfd_settime", setErr)
	}

	var expirations [8]byte
	_, err = a.timer.Read(expirations[:])
	return err
}

// Close releases the timer.
func (a Alarm) Close() { _ = a.timer.Close() }

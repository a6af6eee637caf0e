package delayproxy

import (
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// alarm is a high-resolution timer based on timerfd and the network poller. Go timers have
// millisecond resolution in an idle process, and sleeping in a system call would occupy a scheduler
// P.
type alarm struct{ timer *os.File }

func newAlarm() (alarm, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return alarm{}, os.NewSyscallError("timerfd_create", err)
	}
	return alarm{os.NewFile(uintptr(fd), "timer")}, nil
}

func (a alarm) await(at time.Time) error {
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

func (a alarm) close() { _ = a.timer.Close() }

package dev

import "golang.org/x/sys/unix"

// runs reports whether a thread of a child has neither stopped nor ended. It leaves the child to
// whoever waits for its end.
func runs(pid int) bool {
	var told unix.Siginfo
	err := unix.Waitid(unix.P_PID, pid, &told, unix.WSTOPPED|unix.WEXITED|unix.WNOHANG|unix.WNOWAIT, nil)
	return err == nil && told.Signo == 0
}

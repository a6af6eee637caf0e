package dev

import "golang.org/x/sys/unix"

// isRunning reports whether a child process has a thread that has neither stopped nor exited. It
// does not reap the child.
func isRunning(pid int) bool {
	var info unix.Siginfo
	err := unix.Waitid(unix.P_PID, pid, &info, unix.WSTOPPED|unix.WEXITED|unix.WNOHANG|unix.WNOWAIT, nil)
	return err == nil && info.Signo == 0
}

package main

import "syscall"

// childAttributes makes the kernel kill a child when its parent exits. A separate process group
// shields the child from Ctrl-C, so that the parent controls the shutdown order.
func childAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
}

package dev

import "syscall"

// childAttributes makes the kernel kill a node when its parent exits. A separate process group
// shields the node from Ctrl-C so that the parent can stop it gracefully.
func childAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
}

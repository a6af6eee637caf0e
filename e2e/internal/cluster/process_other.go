//go:build !linux

package cluster

import "syscall"

// processAttributes isolates nodes from the terminal's Ctrl-C; the test process stops them.
func processAttributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

// checkThreadsStopped is a no-op on this platform.
func checkThreadsStopped(int) error { return nil }

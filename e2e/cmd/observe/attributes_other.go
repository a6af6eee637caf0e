//go:build unix && !linux

package main

import "syscall"

// childAttributes shields a child from Ctrl-C, so that the parent controls the shutdown order.
func childAttributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

//go:build unix && !linux

package dev

import "syscall"

// childAttributes puts a node in a separate process group, which shields it from Ctrl-C so that the
// parent can stop it gracefully.
func childAttributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

//go:build unix

package dev

import (
	"os"
	"syscall"
)

// What has a process stand still, and go on.
var standStill, goOn os.Signal = syscall.SIGSTOP, syscall.SIGCONT

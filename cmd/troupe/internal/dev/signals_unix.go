//go:build unix

package dev

import (
	"os"
	"syscall"
)

// Signals that pause and resume a process.
var pauseSignal, resumeSignal os.Signal = syscall.SIGSTOP, syscall.SIGCONT

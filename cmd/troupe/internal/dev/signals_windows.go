package dev

import (
	"os"
	"syscall"
)

// Windows has no equivalent signals and does not run nodes (ADR 7).
var pauseSignal, resumeSignal os.Signal

func childAttributes() *syscall.SysProcAttr { return nil }

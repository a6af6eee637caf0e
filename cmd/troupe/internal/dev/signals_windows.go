package dev

import (
	"os"
	"syscall"
)

// No node is started on Windows, which has no such signals (ADR 61).
var standStill, goOn os.Signal

func childAttributes() *syscall.SysProcAttr { return nil }

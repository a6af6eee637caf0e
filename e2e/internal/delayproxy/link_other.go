//go:build !linux

package delayproxy

import "syscall"

// limitBuffers leaves the system's default buffers, which can hide the link's rate from a sender.
func limitBuffers(_, _ string, _ syscall.RawConn) error { return nil }

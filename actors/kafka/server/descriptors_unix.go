//go:build unix

package server

import (
	"math"
	"syscall"
)

// descriptorLimit returns the process's open file limit, or 0 if it is unknown or unlimited.
func descriptorLimit() int {
	var l syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &l); err != nil || uint64(l.Cur) > math.MaxInt32 {
		return 0
	}
	return int(l.Cur)
}

package files

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// Identity returns a value that differs between a file or directory and its copy, or "" if the file
// system provides none. It is the creation time, which copying tools cannot set and which survives
// renames, remounts and changes of the owner. A snapshot of the volume preserves it.
func Identity(path string) string {
	var s unix.Statx_t
	if unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_BTIME, &s) != nil || s.Mask&unix.STATX_BTIME == 0 {
		return ""
	}
	return fmt.Sprintf("%d.%09d", s.Btime.Sec, s.Btime.Nsec)
}

package apifuzz

import "golang.org/x/sys/unix"

// limitFiles sets the open file limit of a process.
func limitFiles(pid, maxFiles int) error {
	return unix.Prlimit(pid, unix.RLIMIT_NOFILE, &unix.Rlimit{Cur: uint64(maxFiles), Max: uint64(maxFiles)}, nil)
}

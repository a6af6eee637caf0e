package files

import (
	"log/slog"
	"syscall"
)

// Badger keeps every file of the store open, and must be able to open more at any time: it ends the
// process if it cannot begin a log, and, worse, leaves a table out without a word if it cannot
// create it amid a compaction (Badger 4.9.6, levels.go, subcompact: the error is taken before it is
// set). So a store that runs out of descriptors says that it has no room, as it does on a full
// disk: writes are refused until there are some again, and reads go on.
const (
	keptDescriptors = 48   // for the files of a flush and of two compactions, and the reads of a start
	fewDescriptors  = 1024 // beyond the store's files: with less there is a warning
)

// DescriptorsLow reports whether the process is about to run out of descriptors. The system gives
// out the smallest that is free, so a new one tells how many are in use at least.
func DescriptorsLow() bool {
	limit := DescriptorLimit()
	if limit == 0 {
		return false
	}
	d, err := nextDescriptor()
	if err != nil {
		return err == syscall.EMFILE
	}
	return d >= limit-min(keptDescriptors, limit/4)
}

// WarnDescriptors tells of a limit that leaves little beside the files that the store keeps open.
func WarnDescriptors(dir string, log *slog.Logger) {
	limit := DescriptorLimit()
	files, _ := List(dir, "*.*")
	if limit > 0 && limit < len(files)+fewDescriptors {
		log.Warn("the process may open few files: raise the limit (ulimit -n, LimitNOFILE), or clients are turned away and writes refused as the store grows",
			"limit", limit, "store", len(files))
	}
}

package files

import (
	"log/slog"
	"syscall"
)

// Badger holds all store files open and must always be able to open more. It exits the process if
// it cannot create a log, and silently omits a table that it cannot create during compaction
// (Badger 4.9.6, levels.go, subcompact: the error is captured before it is set). A store that is
// low on descriptors therefore reports a full disk, which rejects writes but allows reads.
const (
	reservedDescriptors   = 48   // for one flush, two compactions and startup reads
	minDescriptorHeadroom = 1024 // warning threshold, in addition to the store's files
)

// DescriptorsLow reports whether file descriptors are nearly exhausted. The kernel allocates the
// lowest free descriptor, so its number is a lower bound on usage.
func DescriptorsLow() bool {
	limit := DescriptorLimit()
	if limit == 0 {
		return false
	}

	d, err := nextDescriptor()
	if err != nil {
		return err == syscall.EMFILE
	}
	return d >= limit-min(reservedDescriptors, limit/4)
}

// WarnIfDescriptorLimitLow logs a warning if the open file limit leaves little headroom beyond the
// store's files.
func WarnIfDescriptorLimitLow(dir string, log *slog.Logger) {
	limit := DescriptorLimit()
	files, _ := List(dir, "*.*")
	if limit > 0 && limit < len(files)+minDescriptorHeadroom {
		log.Warn("open file limit is low; connections and writes may be rejected as the store grows: "+
			"raise the limit (ulimit -n, LimitNOFILE)",
			"limit", limit, "store_files", len(files))
	}
}

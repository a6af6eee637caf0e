// Package diskspace defines the watermarks that restrict writes as a disk fills. Badger writes
// through memory maps, so a full disk crashes the process instead of returning an error. A node
// therefore stops accepting writes earlier, in two stages, and resumes when space is freed.
package diskspace

// Level is the disk pressure on a node.
type Level uint8

// Disk pressure levels.
const (
	// OK accepts all writes.
	OK Level = iota
	// Low rejects producer and group writes, and transfers leadership to nodes with free space.
	// Replication from other leaders continues.
	Low
	// Full also rejects replicated entries. Votes, metadata and operations that free space (topic
	// deletion and trims already in the log) continue.
	Full
)

// String returns the level's display name.
func (l Level) String() string {
	switch l {
	case OK:
		return "ok"
	case Low:
		return "low"
	case Full:
		return "full"
	}
	return "?"
}

// Watermarks specifies the minimum free disk space. The larger of the two limits applies. The zero
// value disables the check.
type Watermarks struct {
	FreeBytes   int64
	FreePercent float64 // percentage of the file system size
}

// LowThreshold returns the free bytes below which a file system of total bytes is Low.
func (w Watermarks) LowThreshold(total int64) int64 {
	return max(w.FreeBytes, int64(w.FreePercent/100*float64(total)))
}

// ResumeThreshold returns the free bytes at which a file system of total bytes returns to OK.
func (w Watermarks) ResumeThreshold(total int64) int64 {
	mark := w.LowThreshold(total)
	return mark + mark/4
}

// minRestoreMargin covers the segments that one restore has in flight when it stops: 16 of about
// 4 MiB, each stored in both the write-ahead log and the store.
const minRestoreMargin = 128 << 20

// RestoreThreshold returns the free bytes that a restore must leave on a file system of total
// bytes. It exceeds LowThreshold, so that a restore stops before other topics become read-only.
// It is 0 if the watermarks are disabled.
func (w Watermarks) RestoreThreshold(total int64) int64 {
	mark := w.LowThreshold(total)
	if mark == 0 {
		return 0
	}
	return mark + max(mark/2, minRestoreMargin)
}

// NextLevel returns the new level, given the free bytes minus pending writes. It is Low below
// LowThreshold and Full below half of that. Leaving a level requires 25% more free space than
// entering it, so that the level does not flap as Badger deletes files. An unknown total (0) is
// OK.
func (w Watermarks) NextLevel(before Level, free, total int64) Level {
	mark := w.LowThreshold(total)
	if total == 0 || mark == 0 {
		return OK
	}

	low, full := mark, mark/2
	if before >= Low {
		low = w.ResumeThreshold(total)
	}
	if before >= Full {
		full += full / 4
	}

	switch {
	case free < full:
		return Full
	case free < low:
		return Low
	}
	return OK
}

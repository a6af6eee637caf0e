//go:build !linux

package files

import (
	"errors"
	"os"
)

const canAdvise = false

// PrefetchRange is a no-op on this platform.
func PrefetchRange(*os.File, int64, int64) {}

// releasePages is a no-op on this platform.
func releasePages([]byte) {}

func makeWritable(*os.File, []byte) {}

// EvictRange is a no-op on this platform.
func EvictRange(*os.File, int64, int64) {}

// DisableReadahead has no effect on this platform.
func DisableReadahead(*os.File) {}

// PunchHole is unsupported on this platform.
func PunchHole(*os.File, int64, int64) error { return errors.ErrUnsupported }

// IsCached returns false, because the state of the page cache is unknown on this platform.
func IsCached(*os.File, int64, int64) bool { return false }

// UnsupportedFileSystem returns "" (unknown) on this platform, which is only for development.
func UnsupportedFileSystem(string) string { return "" }

// Preallocator has no effect on this platform.
type Preallocator struct{}

// Extend is unsupported on this platform.
func (*Preallocator) Extend(string, int64) error { return errors.ErrUnsupported }

// CacheInLargeFolios has no effect on this platform.
func (*Preallocator) CacheInLargeFolios(int64) {}

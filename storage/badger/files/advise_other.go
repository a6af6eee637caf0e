//go:build !linux

package files

import "os"

const canAdvise = false

func setRandomAccess(string, bool) {}

// PrefetchRange is a no-op on this platform.
func PrefetchRange(*os.File, int64, int64) {}

// releasePages is a no-op on this platform.
func releasePages([]byte) {}

// mincore is unsupported on this platform.
func mincore(_, _ []byte) bool { return false }

func populatePages([]byte) bool { return false }

// EvictRange is a no-op on this platform.
func EvictRange(*os.File, int64, int64) {}

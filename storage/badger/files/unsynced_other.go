//go:build !linux

package files

import "os"

// evictFile returns false, because eviction cannot be verified on this platform.
func evictFile(*os.File) bool { return false }

// isMemoryFS returns false, because the file system type is unknown on this platform.
func isMemoryFS(string) bool { return false }

// punchDelallocExtents is a no-op. Only ext4 on Linux is known to need it.
func punchDelallocExtents(*os.File) error { return nil }

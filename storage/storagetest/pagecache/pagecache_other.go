//go:build !linux

package pagecache

import "testing"

// RequireEviction does nothing, because the store evicts pages only on Linux.
func RequireEviction(testing.TB) {}

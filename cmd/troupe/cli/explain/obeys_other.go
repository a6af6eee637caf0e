//go:build !windows

package explain

import "io"

// obeys reports whether a terminal follows ANSI's escape sequences.
func obeys(io.Writer) bool { return true }

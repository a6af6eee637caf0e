//go:build !windows

package explain

import "io"

// enableANSI reports whether the terminal supports ANSI escape sequences, which is assumed on this
// platform.
func enableANSI(io.Writer) bool { return true }

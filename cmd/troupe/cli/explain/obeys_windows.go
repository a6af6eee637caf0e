package explain

import (
	"io"
	"os"

	"golang.org/x/sys/windows"
)

// obeys has a terminal follow ANSI's escape sequences, and reports whether it does.
func obeys(terminal io.Writer) bool {
	f, ok := terminal.(*os.File)
	if !ok {
		return false
	}
	var mode uint32
	h := windows.Handle(f.Fd())
	return windows.GetConsoleMode(h, &mode) == nil && windows.SetConsoleMode(h, mode|windows.ENABLE_VIRTUAL_TERMINAL_PROCESSING) == nil
}

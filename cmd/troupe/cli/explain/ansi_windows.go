package explain

import (
	"io"
	"os"

	"golang.org/x/sys/windows"
)

// enableANSI enables ANSI escape sequences on a console and reports whether it succeeded.
func enableANSI(terminal io.Writer) bool {
	f, ok := terminal.(*os.File)
	if !ok {
		return false
	}
	var mode uint32
	h := windows.Handle(f.Fd())
	return windows.GetConsoleMode(h, &mode) == nil &&
		windows.SetConsoleMode(h, mode|windows.ENABLE_VIRTUAL_TERMINAL_PROCESSING) == nil
}

//go:build !linux

package extent

import (
	"errors"
	"os"
)

// Supported returns false, because hole punching is implemented only on Linux.
func Supported(string) bool { return false }

func preallocatesSpeculatively(*os.File) bool { return false }

func allocateExactly(*os.File, Location) {}

func writeParts(*os.File, [][]byte, Location) error { return errors.ErrUnsupported }

func syncData(f *os.File) error { return f.Sync() }

type directWriter struct{}

func openDirect(*os.File) *directWriter { return nil }

func (*directWriter) write([][]byte, int64) error { return errors.ErrUnsupported }

func (*directWriter) close() {}

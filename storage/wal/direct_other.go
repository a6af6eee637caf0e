//go:build !linux

package wal

import "os"

// openDirect opens a file for synchronous writes.
func openDirect(path string) (*os.File, error) { return os.OpenFile(path, os.O_WRONLY|os.O_SYNC, 0) }

func writeDirect(f *os.File, b []byte, offset int64) error {
	_, err := f.WriteAt(b, offset)
	return err
}

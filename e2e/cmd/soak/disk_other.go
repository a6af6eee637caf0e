//go:build !linux

package main

import (
	"io/fs"
	"path/filepath"
)

// diskBytes returns the total length of the files under dir.
func diskBytes(dir string) (n int64) {
	_ = filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			if info, err := d.Info(); err == nil {
				n += info.Size()
			}
		}
		return nil
	})
	return n
}

// writtenBytes is unsupported on this platform.
func writtenBytes(int) int64 { return 0 }

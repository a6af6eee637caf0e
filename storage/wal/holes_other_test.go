//go:build !linux

package wal

import "os"

// skipHole treats the whole file as data, which is only slower.
func skipHole(_ *os.File, from int64) (int64, error) { return from, nil }

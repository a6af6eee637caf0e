//go:build long && linux

package upstream

import (
	"testing"
)

func TestValueLogReadErrorReturnsEmptyValue(t *testing.T) {
	dir := t.TempDir()
	writeAndClose(t, dir, "first")
	writeAndClose(t, dir, "second") // Open would truncate the corrupt file if it were the newest
	corruptEntry(t, dir, "000001.vlog", "first")

	value, err := get(open(t, options(dir).WithVerifyValueChecksum(true)), "first")
	expectDefect(t, err == nil && len(value) == 0, "ValueCopy: %d bytes, error %v", len(value), err)
}

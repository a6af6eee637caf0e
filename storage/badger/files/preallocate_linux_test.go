//go:build root

package files

import (
	"bytes"
	"errors"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/troupe-mq/troupe/storage/storagetest/smalldisk"
)

func TestPreallocatedAppendsSucceedOnFullDisk(t *testing.T) {
	dir := smalldisk.Mount(t, 32<<20)
	data := bytes.Repeat([]byte{1}, 3<<19+1)
	n := int64(len(data))
	var p Preallocator

	for file := range uint32(2) {
		f, err := os.Create(ValueLogPath(dir, file))
		if err := errors.Join(err, f.Truncate(64<<20)); err != nil {
			t.Fatal(err)
		}
		defer f.Close()

		for at := int64(0); at < 3*n; at += n {
			// A repeated call must not accumulate space.
			if err := errors.Join(p.Extend(f.Name(), n), p.Extend(f.Name(), n)); err != nil {
				t.Fatal(err)
			}
			if got, limit := AllocatedBytes(f.Name()), at+n+2*preallocationStep; got > limit {
				t.Errorf("%d bytes are allocated for %d bytes of data, want at most %d", got, at+n, limit)
			}

			// The append fits in the preallocated space, but no further space is available.
			free := smalldisk.Fill(t, dir)
			if _, err := f.WriteAt(data, at); err != nil {
				t.Errorf("append at offset %d: %v", at, err)
			}
			if err := p.Extend(f.Name(), n); !errors.Is(err, unix.ENOSPC) {
				t.Errorf("Extend on a full disk: got %v, want ENOSPC", err)
			}
			free()
		}
	}
}

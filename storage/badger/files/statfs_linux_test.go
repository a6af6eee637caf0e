package files

import (
	"testing"

	"golang.org/x/sys/unix"
)

// The sizes of virtiofs, which Docker Desktop uses for bind mounts, are from
// https://github.com/cloudamqp/lavinmq/issues/2054.
func TestDiskSpaceIgnoresTransferSize(t *testing.T) {
	for name, fs := range map[string]unix.Statfs_t{
		"virtiofs":       {Bsize: 1 << 20, Frsize: 4096, Blocks: 1000, Bavail: 10},
		"without Frsize": {Bsize: 4096, Blocks: 1000, Bavail: 10},
	} {
		if got := spaceOf(&fs); got.Total != 1000*4096 || got.Free != 10*4096 {
			t.Errorf("%s: got %+v, want 10 of 1000 blocks of 4 KiB", name, got)
		}
	}
}

func TestUnsupportedFileSystem(t *testing.T) {
	for dir, want := range map[string]string{"/proc": "type 0x9fa0", "/proc/missing": ""} {
		if got := UnsupportedFileSystem(dir); got != want {
			t.Errorf("%s: got %q, want %q", dir, got, want)
		}
	}
}

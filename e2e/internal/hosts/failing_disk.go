//go:build linux

package hosts

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

// FailingDisk is a Disk that can fail writes to unused blocks, like a device without spare blocks.
// Its image is on a size-limited tmpfs. After unused blocks are trimmed and the tmpfs is filled,
// writing them causes an I/O error. Overwrites, such as those of the file system journal, still
// succeed.
type FailingDisk struct {
	*Disk
	device string // tmpfs directory that contains the image
}

// NewFailingDisk creates a FailingDisk that is removed at test cleanup.
func NewFailingDisk(t testing.TB, fs string, size int64) *FailingDisk {
	t.Helper()

	Require(t)
	if _, err := exec.LookPath("mkfs." + fs); err != nil {
		t.Fatalf("mkfs.%s is not installed: run ./task setup", fs)
	}

	removeStaleDisks()
	dir, err := os.MkdirTemp("", fmt.Sprintf("%s%d-", dirPrefix, os.Getpid()))
	if err != nil {
		t.Fatalf("create the directory of a failing disk: %v", err)
	}

	d := &FailingDisk{
		Disk:   &Disk{Dir: filepath.Join(dir, "disk"), fs: fs},
		device: filepath.Join(dir, "device"),
	}
	d.image = filepath.Join(d.device, "image")
	t.Cleanup(func() {
		_ = d.Disk.close()
		if err := errors.Join(unix.Unmount(d.device, unix.MNT_DETACH), os.RemoveAll(dir)); err != nil {
			t.Errorf("remove the disk in %s: %v", dir, err)
		}
	})

	if err := d.build(size); err != nil {
		t.Fatalf("create a failing %s disk of %d bytes in %s: %v", fs, size, dir, err)
	}
	return d
}

// build fully allocates the image, formats it and trims the unused blocks.
func (d *FailingDisk) build(size int64) error {
	if err := errors.Join(os.Mkdir(d.device, 0o755), os.Mkdir(d.Dir, 0o755)); err != nil {
		return err
	}
	if err := unix.Mount("tmpfs", d.device, "tmpfs", 0, fmt.Sprintf("size=%d,mode=755", size+1<<20)); err != nil {
		return fmt.Errorf("mount tmpfs: %w", err)
	}

	f, err := os.Create(d.image)
	if err != nil {
		return err
	}
	if err := errors.Join(unix.Fallocate(int(f.Fd()), 0, 0, size), f.Close()); err != nil {
		return err
	}

	mkfs := map[string][]string{
		"ext4": {"mkfs.ext4", "-q", "-F", "-E", "nodiscard,lazy_journal_init=1", "-b", "4096"},
		"xfs":  {"mkfs.xfs", "-q", "-f", "-K"},
	}[d.fs]
	if err := runCommand(append(mkfs, d.image)...); err != nil {
		return err
	}

	// Omit discard, so that blocks freed later do not release tmpfs space for other writes.
	d.options = "loop,noatime"
	return errors.Join(d.mount(), d.limitWritesToOneBlock(), d.Trim())
}

// limitWritesToOneBlock caps requests at 4 KiB, because the loop device reports a partially
// completed larger write as successful.
func (d *FailingDisk) limitWritesToOneBlock() error {
	var s unix.Stat_t
	if err := unix.Stat(d.Dir, &s); err != nil {
		return err
	}

	limit := fmt.Sprintf("/sys/dev/block/%d:%d/queue/max_sectors_kb", unix.Major(s.Dev), unix.Minor(s.Dev))
	return os.WriteFile(limit, []byte("4"), 0)
}

// Restore calls Disk.Restore and reapplies the write size limit.
func (d *FailingDisk) Restore() error {
	return errors.Join(d.Disk.Restore(), d.limitWritesToOneBlock())
}

const ioctlTrim = 0xc0185879 // FITRIM

// Trim deallocates unused blocks in the image. Blocks that the file system later preallocates are
// still unwritten, so FailWrites also affects them.
func (d *FailingDisk) Trim() error {
	fullRange := struct{ start, length, minLength uint64 }{length: ^uint64(0)}
	return d.ioctl(ioctlTrim, func(fd int) error {
		_, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), ioctlTrim, uintptr(unsafe.Pointer(&fullRange)))
		if errno != 0 {
			return errno
		}
		return nil
	})
}

// FailWrites causes writes to previously unwritten blocks to fail.
func (d *FailingDisk) FailWrites() error { return (&Disk{Dir: d.device}).Fill(0) }

// AllowWrites reverts FailWrites.
func (d *FailingDisk) AllowWrites() error { return (&Disk{Dir: d.device}).RemoveFiller() }

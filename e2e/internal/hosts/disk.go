//go:build linux

package hosts

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// Disk is a file system on a loop device backed by an image file.
type Disk struct {
	Dir string // mount point

	image  string
	copies int // number of image copies created by Restore
	fs     string
	frozen bool

	options string // overrides the default mount options
}

// File system ioctls, identical for ext4 and XFS.
const (
	ioctlShutdown = 0x8004587d // XFS_IOC_GOINGDOWN, EXT4_IOC_SHUTDOWN
	noLogFlush    = 2          // do not flush the file system journal
	ioctlFreeze   = 0xc0045877 // FIFREEZE
	ioctlThaw     = 0xc0045878 // FITHAW
)

func newDisk(base, fs string, size int64) (*Disk, error) {
	d := &Disk{Dir: base, image: base + ".image", fs: fs}
	if d.fs == "" {
		d.fs = "ext4"
	}

	mkfs := map[string][]string{
		"ext4": {"mkfs.ext4", "-q", "-F"},
		"xfs":  {"mkfs.xfs", "-q", "-f"},
	}[d.fs]
	if mkfs == nil {
		return nil, fmt.Errorf("unsupported file system %q: must be ext4 or xfs", fs)
	}

	f, err := os.Create(d.image)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(f.Truncate(size), f.Close(), os.MkdirAll(d.Dir, 0o755),
		runCommand(append(mkfs, d.image)...)); err != nil {
		return nil, err
	}
	return d, d.mount()
}

// NewStandaloneDisk creates a disk of size bytes without a host. It is removed at test cleanup.
func NewStandaloneDisk(t testing.TB, fs string, size int64) *Disk {
	t.Helper()

	removeStaleDisks()
	dir, err := os.MkdirTemp("", fmt.Sprintf("%s%d-", dirPrefix, os.Getpid()))
	if err != nil {
		t.Fatalf("create the directory of a disk: %v", err)
	}

	d, err := newDisk(filepath.Join(dir, "disk"), fs, size)
	if err != nil {
		t.Fatalf("create a %s disk of %d bytes in %s: %v", fs, size, dir, err)
	}

	t.Cleanup(func() {
		if err := errors.Join(d.close(), os.RemoveAll(dir)); err != nil {
			t.Errorf("remove the disk in %s: %v", dir, err)
		}
	})
	return d
}

// mount mounts the image. By default it uses discard, so that deleted files release space in the
// image.
func (d *Disk) mount() error {
	options := cmp.Or(d.options, "loop,discard,noatime")
	if d.fs == "xfs" && d.copies > 0 {
		options += ",nouuid" // the original image's UUID is still in use
	}
	return runCommand("mount", "-t", d.fs, "-o", options, d.image, d.Dir)
}

// CutPower simulates a power failure: buffered writes are discarded and all I/O fails. Only synced
// data is guaranteed to exist after Restore.
func (d *Disk) CutPower() error {
	return d.ioctl(ioctlShutdown, func(fd int) error { return unix.IoctlSetPointerInt(fd, ioctlShutdown, noLogFlush) })
}

// Restore simulates a reboot by remounting the file system. No files may be open on it.
//
// Another process's mount namespace can keep the failed file system alive, in which case remounting
// the image returns the same failed instance. Restore then mounts a copy of the image.
func (d *Disk) Restore() error {
	if err := unix.Unmount(d.Dir, 0); err != nil {
		return fmt.Errorf("unmount %s: %w", d.Dir, err)
	}
	if err := d.mount(); err != nil || d.hasPower() {
		return err
	}

	if err := unix.Unmount(d.Dir, 0); err != nil {
		return fmt.Errorf("unmount %s: %w", d.Dir, err)
	}

	d.copies++
	image := fmt.Sprintf("%s.image.%d", d.Dir, d.copies)
	if err := runCommand("cp", "--sparse=always", d.image, image); err != nil {
		return err
	}
	d.image = image
	return d.mount()
}

// hasPower reports whether a probe write completes without EIO.
func (d *Disk) hasPower() bool {
	probe := filepath.Join(d.Dir, "probe")
	err := os.WriteFile(probe, nil, 0o600)
	_ = os.Remove(probe)
	return !errors.Is(err, unix.EIO)
}

// Freeze blocks all writes until Thaw, to simulate a stalled disk. Blocked processes cannot be
// killed.
func (d *Disk) Freeze() error {
	if d.frozen {
		return nil
	}
	d.frozen = true
	return d.ioctl(ioctlFreeze, func(fd int) error { return unix.IoctlSetInt(fd, ioctlFreeze, 0) })
}

// IsFrozen reports whether Freeze is in effect.
func (d *Disk) IsFrozen() bool { return d.frozen }

// Thaw unblocks writes after Freeze.
func (d *Disk) Thaw() error {
	if !d.frozen {
		return nil
	}
	d.frozen = false
	return d.ioctl(ioctlThaw, func(fd int) error { return unix.IoctlSetInt(fd, ioctlThaw, 0) })
}

func (d *Disk) ioctl(request uint, call func(fd int) error) error {
	f, err := os.Open(d.Dir)
	if err != nil {
		return err
	}
	defer f.Close()

	if err := call(int(f.Fd())); err != nil {
		return fmt.Errorf("ioctl %#x on %s: %w", request, d.Dir, err)
	}
	return nil
}

// Fill allocates all free space except leave bytes.
func (d *Disk) Fill(leave int64) error {
	free, err := d.FreeBytes()
	if err != nil || free <= leave {
		return err
	}

	f, err := os.OpenFile(d.fillerPath(), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}

	// The file's metadata overhead is unknown, so halve the allocation after each ENOSPC.
	end := info.Size()
	for step := free - leave; step >= 4096; {
		switch err := unix.Fallocate(int(f.Fd()), 0, end, step); {
		case err == nil:
			end += step
			if free, err = d.FreeBytes(); err != nil {
				return err
			}
			step = min(step, free-leave)
		case errors.Is(err, unix.ENOSPC):
			step /= 2
		default:
			return fmt.Errorf("fill %s: %w", d.Dir, err)
		}
	}
	return nil
}

// RemoveFiller releases the space allocated by Fill.
func (d *Disk) RemoveFiller() error {
	err := os.Remove(d.fillerPath())
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}

// FreeBytes returns the free space available to root.
func (d *Disk) FreeBytes() (int64, error) {
	var s unix.Statfs_t
	if err := unix.Statfs(d.Dir, &s); err != nil {
		return 0, err
	}
	return int64(s.Bfree) * s.Bsize, nil
}

func (d *Disk) fillerPath() string { return filepath.Join(d.Dir, "filler") }

func (d *Disk) close() error {
	_ = d.Thaw()
	if err := unix.Unmount(d.Dir, unix.MNT_DETACH); err != nil {
		return fmt.Errorf("unmount %s: %w", d.Dir, err)
	}
	return nil
}

func runCommand(args ...string) error {
	if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", strings.Join(args, " "), err, strings.TrimSpace(string(out)))
	}
	return nil
}

// dirPrefix is followed by the process ID in the name of a Lab directory.
const dirPrefix = "troupe-hosts-"

// removeStaleDisks unmounts and deletes disks left by dead test processes.
func removeStaleDisks() {
	mounts, err := os.ReadFile("/proc/self/mounts")
	if err != nil {
		return
	}

	for line := range strings.Lines(string(mounts)) {
		fields := strings.Fields(line)
		if len(fields) < 2 {
			continue
		}

		dir := filepath.Dir(fields[1])
		suffix, ours := strings.CutPrefix(filepath.Base(dir), dirPrefix)
		id, _, _ := strings.Cut(suffix, "-")
		pid, err := strconv.Atoi(id)
		if !ours || err != nil {
			continue
		}

		// Signal 0 only tests whether the process exists.
		if unix.Kill(pid, 0) == nil {
			continue
		}

		_ = unix.Unmount(fields[1], unix.MNT_DETACH)
		_ = os.RemoveAll(dir)
	}
}

// RootOnlyBytes returns the part of FreeBytes that is reserved for root. Nodes do not count it as
// free.
func (d *Disk) RootOnlyBytes() (int64, error) {
	var s unix.Statfs_t
	if err := unix.Statfs(d.Dir, &s); err != nil {
		return 0, err
	}
	return int64(s.Bfree-s.Bavail) * s.Bsize, nil
}

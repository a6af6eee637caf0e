//go:build unix

package localnode

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

func lock(f *os.File) error { return unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB) }

// openTrusted opens path if it is a private file of the current user and a node holds its lock. It
// rejects a symbolic link, and makes no exception for root.
func openTrusted(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0) // A FIFO must not block.
	if err != nil {
		return nil, err
	}
	if err := checkTrusted(int(f.Fd()), os.Geteuid()); err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", path, err), f.Close())
	}
	return f, nil
}

func checkTrusted(fd, uid int) error {
	var s unix.Stat_t
	if err := unix.Fstat(fd, &s); err != nil {
		return err
	}
	if int(s.Uid) != uid {
		return fmt.Errorf("the file belongs to user %d, but this command runs as user %d", s.Uid, uid)
	}

	// Read permission would suffice for another user to hold the lock.
	isRegular := s.Mode&unix.S_IFMT == unix.S_IFREG
	isPrivate := s.Mode&0o077 == 0
	if !isRegular || !isPrivate || s.Nlink > 1 {
		return errors.New("not a private regular file")
	}

	// A running node holds an exclusive lock, so the shared lock must fail.
	switch err := unix.Flock(fd, unix.LOCK_SH|unix.LOCK_NB); {
	case err == nil: // Any process may have bound the recorded ports.
		return errors.New("the node is stopped or still starting")
	case errors.Is(err, unix.EWOULDBLOCK):
		return nil
	default:
		return err
	}
}

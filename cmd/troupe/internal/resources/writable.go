package resources

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// CheckWritable returns an error with a remedy if this process may not create or modify the data
// directory dir or its store. It changes nothing. Use it only to explain a failure, because it
// ignores capabilities that override file permissions.
func CheckWritable(dir string) error {
	for _, path := range []string{dir, filepath.Join(dir, "store")} {
		path = existingAncestor(path)
		if err := explainAccess(dir, path, checkAccess(path)); err != nil {
			return err
		}
	}
	return nil
}

// explainAccess returns the remedy for an error of checkAccess(path), or nil if none is known.
func explainAccess(dir, path string, err error) error {
	switch {
	case errors.Is(err, syscall.EROFS):
		return fmt.Errorf("%s is on a read-only file system: mount a writable volume at %s or, under systemd, "+
			"add that directory to ReadWritePaths with 'systemctl edit troupe'", path, dir)
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%s is not writable by user %d: create %s if necessary and run 'chown -R %[2]d:%[4]d' on it "+
			"(on the host, for a bind mount), run as its owner (docker run --user), or set fsGroup in Kubernetes",
			path, os.Getuid(), dir, os.Getgid())
	}
	return nil
}

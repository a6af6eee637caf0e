package startup

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/troupe-mq/troupe/storage/dirsync"
)

// Mark is an empty file that records a fact about a data directory. It is outside the store, so it
// can be read and changed without advancing the store's version.
type Mark string

const (
	// RejectedClone marks a copy of the directory of a running member. No broker starts on it.
	RejectedClone Mark = "REJECTED-CLONE"
	// SecondCluster marks a one-node cluster that another cluster has called as its member. No broker
	// starts on it.
	SecondCluster Mark = "SECOND-CLUSTER"
	// UnconfirmedFile marks a directory that was created with a startup file, until the node's
	// cluster has recorded that file or a later one.
	UnconfirmedFile Mark = "UNCONFIRMED-STARTUP-FILE"
)

// Set durably creates the mark, and dir if it is missing.
func (m Mark) Set(dir string) error {
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return err
	}
	if err := os.WriteFile(m.path(dir), nil, 0o600); err != nil {
		return err
	}
	return dirsync.Entries(dir)
}

// IsSet reports whether dir has the mark. It returns false for an unreadable directory, which is
// reported when the store is opened.
func (m Mark) IsSet(dir string) bool {
	_, err := os.Stat(m.path(dir))
	return err == nil
}

// Clear durably removes the mark, if it exists.
func (m Mark) Clear(dir string) error {
	err := os.Remove(m.path(dir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return dirsync.Entries(dir)
}

func (m Mark) path(dir string) string { return filepath.Join(dir, string(m)) }

package storagecmd

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger"
	"github.com/troupe-mq/troupe/storage/restoremark"
	"github.com/troupe-mq/troupe/storage/wal"
)

// MarkRestored records that a stopped node's data directory was restored from a backup of the whole
// cluster, so that the node accepts its older state.
func MarkRestored(dir string, out io.Writer) error {
	storeDir := filepath.Join(dir, "store")
	if _, err := os.Stat(storeDir); err != nil {
		return fmt.Errorf("%s is not a node data directory: %w", dir, err)
	}

	restores, err := restoremark.Read(dir)
	if err != nil {
		return err
	}

	var fatalErr error
	s, err := wal.Open(badger.Options{
		Dir:    storeDir,
		Logger: slog.New(slog.DiscardHandler),
		Fatal:  func(err error) { fatalErr = err },
	})
	if err != nil {
		return err
	}

	n, err := storage.MarkRestored(s, rand.Uint64())
	if err := errors.Join(err, fatalErr, s.Close()); err != nil {
		return err
	}

	// The count comes last, so that a failed attempt leaves it equal to those of the other nodes.
	restores.Count++
	if err := restoremark.Write(dir, restores); err != nil {
		return err
	}

	fmt.Fprintf(out, "Marked %s as restored for node %d (mark %d). "+
		"Mark every node's data directory before you start any node.\n", dir, n.NodeID, restores.Count)
	return nil
}

//go:build long && linux

package upstream

import (
	"strings"
	"testing"

	"github.com/dgraph-io/badger/v4"
	"golang.org/x/sys/unix"
)

func TestManifestSyncErrorPreventsOpen(t *testing.T) {
	dir := inChildProcess(t, func(dir string) {
		writeAndClose(t, dir, "key")

		// Close compacts table 1 into table 2.
		db := open(t, options(dir).WithCompactL0OnClose(true))
		failSyscall(t, unix.SYS_FSYNC, 0, descriptor(t, dir, badger.ManifestFilename))
		t.Logf("Close: %v", db.Close())
	})

	db, err := badger.Open(options(dir))
	if err == nil {
		defer db.Close()
	}
	tableMissing := err != nil && strings.Contains(err.Error(), "file does not exist for table 2")
	expectDefect(t, tableMissing, "Open: %v", err)
}

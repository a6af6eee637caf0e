//go:build long && linux

package upstream

import (
	"sync/atomic"
	"testing"

	"github.com/dgraph-io/badger/v4"
	"golang.org/x/sys/unix"
)

func TestValueLogSyncErrorIsAcknowledged(t *testing.T) {
	inChildProcess(t, func(dir string) {
		opts := options(dir)
		logger := &errorCounter{Logger: opts.Logger}
		db := open(t, opts.WithLogger(logger))

		// Only the value log has a mapping of this length, so the memtable WAL still syncs.
		failSyscall(t, unix.SYS_MSYNC, 1, uint32(2*opts.ValueLogFileSize))
		err := set(db, "key", largeValue)

		syncFailed := logger.count.Load() > 0
		expectDefect(t, syncFailed && err == nil, "Update: %v", err)
		t.Logf("Sync: %v", db.Sync())
	})
}

// errorCounter counts logged errors, which confirm that the injected fault occurred.
type errorCounter struct {
	badger.Logger
	count atomic.Int32
}

func (c *errorCounter) Errorf(format string, args ...any) {
	c.count.Add(1)
	c.Logger.Errorf(format, args...)
}

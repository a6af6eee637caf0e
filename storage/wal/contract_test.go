package wal

import (
	"log/slog"
	"os"
	"testing"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger"
	"github.com/troupe-mq/troupe/storage/storagetest"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

func TestMain(m *testing.M) {
	if dir := os.Getenv(killDirEnv); dir != "" {
		killChildMain(dir)
	}
	os.Exit(m.Run())
}

// testOptions disables extents. The layout, kill and system call tests enable them.
func testOptions(t testing.TB, dir string) badger.Options {
	return badger.Options{
		Dir:             dir,
		Logger:          slog.New(slog.DiscardHandler),
		Fatal:           func(err error) { t.Errorf("fatal: %v", err) },
		ExtentFileBytes: 64 << 20,
		DisableExtents:  true,
	}
}

// flush flushes the write buffer and waits for the result. A failure also fails the next write.
func (s *Store) flush() {
	_ = s.commitBuffered()
}

// flushingUsage is a store whose Usage is exact, as the contract test requires.
type flushingUsage struct{ *Store }

func (s flushingUsage) Usage() storage.Usage {
	s.flush()
	return s.Store.Usage()
}

func openFlushingUsage(o badger.Options) (storage.Store, error) {
	s, err := Open(o)
	return flushingUsage{s}, err
}

func TestContractWithExtents(t *testing.T) {
	longtest.Require(t)
	storagetest.Run(t, 20, func(dir string) (storage.Store, error) {
		o := testOptions(t, dir)
		o.DisableExtents = false
		return openFlushingUsage(o)
	})
}

func TestContract(t *testing.T) {
	storagetest.Run(t, longtest.Size(3, 20), func(dir string) (storage.Store, error) {
		return openFlushingUsage(testOptions(t, dir))
	})
}

package badger

import (
	"fmt"
	"log/slog"
	"os"
	"testing"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/storagetest"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

func TestMain(m *testing.M) {
	if dir := os.Getenv(crashDirEnv); dir != "" {
		if arguments := os.Getenv(crashMergeEnv); arguments != "" {
			fmt.Println(mergeUntilKilled(dir, arguments)) // fails the parent
			os.Exit(1)
		}
		if extents := os.Getenv(crashRelocateEnv); extents != "" {
			fmt.Println(relocateUntilKilled(dir, extents == "true")) // fails the parent
			os.Exit(1)
		}
		writeUntilKilled(dir)
	}
	os.Exit(m.Run())
}

// testOptions returns options with small files and a Fatal handler that fails the test.
// It disables extents, so that tests exercise the value log. See extentOptions.
func testOptions(t testing.TB, dir string) Options {
	return Options{
		Dir:             dir,
		Logger:          slog.New(slog.DiscardHandler),
		Fatal:           func(err error) { t.Errorf("fatal: %v", err) },
		ExtentFileBytes: 64 << 20,
		DisableExtents:  true,
	}
}

// In the short run, the contract test of package wal covers the store without extents.
func TestContract(t *testing.T) {
	longtest.Require(t)
	storagetest.Run(t, 20, func(dir string) (storage.Store, error) {
		return Open(testOptions(t, dir))
	})
}

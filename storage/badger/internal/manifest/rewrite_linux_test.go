//go:build !race

package manifest

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/options"
	"golang.org/x/sys/unix"

	"github.com/troupe-mq/troupe/storage/badger/internal/compat"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/syscallfault"
)

// rewriteDirEnv runs the test binary as the child process and specifies its directory.
const rewriteDirEnv = "TROUPE_TREE_REWRITE_DIR"

func init() {
	if dir := os.Getenv(rewriteDirEnv); dir != "" {
		rewriteChildMain(dir)
	}
}

// rewriteChildMain compacts with a lowered threshold, so that Badger rewrites the manifest.
func rewriteChildMain(dir string) {
	exitOnError := func(err error) {
		if err != nil {
			fmt.Fprintln(os.Stderr, "ended:", err)
			os.Exit(1)
		}
	}

	w, err := New(dir, exitOnError)
	exitOnError(err)
	db, err := badger.OpenManaged(
		badger.DefaultOptions(dir).WithLogger(nil).WithCompression(options.None).WithNumLevelZeroTables(1).
			WithMemTableSize(1 << 20).WithValueThreshold(1 << 10))
	exitOnError(err)
	compat.SetManifestRewriteThreshold(db, 0)

	for ts := uint64(1); ts <= 900; ts++ {
		txn := db.NewTransactionAt(ts-1, true)
		for i := range 20 {
			exitOnError(txn.Set(fmt.Appendf(nil, "key %d", i), make([]byte, 900)))
		}
		exitOnError(txn.CommitAt(ts, nil))
		db.SetDiscardTs(ts)
		if ts%60 == 0 {
			exitOnError(db.Flatten(1))
		}
	}

	exitOnError(db.Close())
	w.Stop()
	os.Exit(0)
}

// A system call fails while Badger replaces the manifest. Badger considers the change failed and
// deletes tables that the new manifest references.
func TestRecoverAfterFailedManifestRewrite(t *testing.T) {
	longtest.Require(t)

	// Count the system calls of a run without faults, then fail each open of the manifest.
	counts := runRewriteChild(t, t.TempDir(), "", 0)
	if counts["rename MANIFEST"] < 2 {
		t.Fatalf("want at least 2 renames of the manifest, got the calls %v", counts)
	}

	for n := range counts["open MANIFEST"] {
		t.Run(fmt.Sprint(n+1), func(t *testing.T) {
			dir := t.TempDir()
			runRewriteChild(t, dir, "open MANIFEST", n+1)

			dir = filepath.Join(dir, "store")
			if _, err := Recover(dir, assumeIntact); err != nil {
				t.Fatal(err)
			}
			_, closeIt := openWatchedDB(t, dir) // fails if a referenced table is missing
			closeIt()
		})
	}
}

// runRewriteChild runs the child, fails the given occurrence of call, and returns the system call
// counts by call and file.
func runRewriteChild(t *testing.T, dir, call string, number int) map[string]int {
	t.Helper()
	dir = filepath.Join(dir, "store")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}

	program := exec.Command(os.Args[0])
	program.Env = append(os.Environ(), rewriteDirEnv+"="+dir)
	program.Stderr = t.Output()

	counts := map[string]int{}
	var mu sync.Mutex
	err := syscallfault.Start(program, func(c syscallfault.Call) unix.Errno {
		if !strings.HasPrefix(c.Path, dir) {
			return 0
		}

		mu.Lock()
		defer mu.Unlock()
		name := c.Name + " " + filepath.Base(c.Path)
		counts[name]++
		if name == call && counts[name] == number {
			return unix.EIO
		}
		return 0
	})
	if errors.Is(err, syscallfault.ErrUnsupported) {
		t.Skip(err)
	}
	if err != nil {
		t.Fatal(err)
	}

	_ = program.Wait()
	mu.Lock()
	defer mu.Unlock()
	return counts
}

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
	"github.com/troupe-mq/troupe/storage/storagetest/syscallfault"
)

// rewriteDir tells the test binary to be the program whose Badger writes the list of tables anew,
// and where.
const rewriteDir = "TROUPE_TREE_REWRITE_DIR"

func init() {
	if dir := os.Getenv(rewriteDir); dir != "" {
		rewriteList(dir)
	}
}

// rewriteList is the program: it compacts until the list was written anew, which Badger otherwise
// does after 10,000 deletions.
func rewriteList(dir string) {
	end := func(err error) {
		if err != nil {
			fmt.Fprintln(os.Stderr, "ended:", err)
			os.Exit(1)
		}
	}
	w, err := New(dir, end)
	end(err)
	db, err := badger.OpenManaged(badger.DefaultOptions(dir).WithLogger(nil).WithCompression(options.None).WithNumLevelZeroTables(1).
		WithMemTableSize(1 << 20).WithValueThreshold(1 << 10))
	end(err)
	compat.SetManifestRewriteThreshold(db, 0)
	for ts := uint64(1); ts <= 900; ts++ {
		txn := db.NewTransactionAt(ts-1, true)
		for i := range 20 {
			end(txn.Set(fmt.Appendf(nil, "key %d", i), make([]byte, 900)))
		}
		end(txn.CommitAt(ts, nil))
		db.SetDiscardTs(ts)
		if ts%60 == 0 {
			end(db.Flatten(1))
		}
	}
	end(db.Close())
	w.Stop()
	os.Exit(0)
}

// TestAListThatIsWrittenAnew has a call fail while Badger puts a new list in the place of the old
// one. Badger then takes the change for one that was not made, and deletes the tables that only the
// new list names.
func TestAListThatIsWrittenAnew(t *testing.T) {
	counts := rewritten(t, t.TempDir(), "", 0)
	if counts["rename MANIFEST"] < 2 {
		t.Fatalf("it was not written anew: %v", counts)
	}
	for n := range counts["open MANIFEST"] {
		t.Run(fmt.Sprint(n+1), func(t *testing.T) {
			dir := t.TempDir()
			rewritten(t, dir, "open MANIFEST", n+1)
			dir = filepath.Join(dir, "store")
			if _, err := Finish(dir); err != nil {
				t.Fatal(err)
			}
			_, closeIt := database(t, dir) // which needs all tables that are on the list
			closeIt()
		})
	}
}

// rewritten runs the program, and returns how many calls it made on which file. One of them fails.
func rewritten(t *testing.T, dir, call string, number int) map[string]int {
	t.Helper()
	dir = filepath.Join(dir, "store")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	program := exec.Command(os.Args[0])
	program.Env = append(os.Environ(), rewriteDir+"="+dir)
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
		if counts[name]++; name == call && counts[name] == number {
			return unix.EIO
		}
		return 0
	})
	if errors.Is(err, syscallfault.ErrUnwatched) {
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

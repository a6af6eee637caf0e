//go:build long && linux

package upstream

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/dgraph-io/badger/v4"
)

func TestCompactionWriteErrorLosesKeys(t *testing.T) {
	dir := t.TempDir()
	writeAndClose(t, dir, "key")

	// Close compacts table 1 into table 2. A directory with that name prevents its creation.
	db := open(t, options(dir).WithCompactL0OnClose(true))
	output := filepath.Join(dir, "000002.sst")
	must(t, os.Mkdir(output, 0o700))
	t.Logf("Close: %v", db.Close())
	must(t, os.Remove(output))

	_, err := get(open(t, options(dir)), "key")
	expectDefect(t, errors.Is(err, badger.ErrKeyNotFound), "Get: %v", err)
}

package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/storage/storagetest"
)

// Every command that opens a data directory rejects an unsupported format without modifying the
// directory. Only troupe dev --fresh deletes it.
func TestUnsupportedDataDirectoryIsRejectedUnchanged(t *testing.T) {
	t.Parallel()

	base, data := cluster.FreeRange(t, 10), t.TempDir()
	node := filepath.Join(data, "node-1")
	const savedCopy = "node-1.old/store/MANIFEST"
	for _, file := range []string{
		"bucket/0123456789012345678901/marker", "node-1/store/MANIFEST", "node-1/store/000001.vlog", savedCopy,
	} {
		path := filepath.Join(data, file)
		err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o750), os.WriteFile(path, []byte("old"), 0o600))
		if err != nil {
			t.Fatal(err)
		}
	}

	dev := []string{"dev", "--nodes", "1", "--base-port", fmt.Sprint(base), "--data", data}
	storagetest.CheckUnchanged(t, data, func() {
		for _, args := range [][]string{
			{"server", "--data.dir", node, "--listeners", fmt.Sprint("PLAINTEXT://127.0.0.1:", base)},
			{"storage", "verify", "--dir", node},
			{"storage", "mark-restored", "--dir", node},
			append(dev, "--secure"),
		} {
			p := startProcess(t, t.TempDir(), args...)
			p.waitExit(1)
			p.waitOutput("unsupported data directory format")
			if args[0] == "dev" {
				p.waitOutput("./task run-cluster -- --fresh")
			}
		}
	})

	// --fresh deletes the cluster's own directories, but not the operator's copy.
	p := startProcess(t, t.TempDir(), append(dev, "--fresh")...)
	p.waitOutput("deleting " + filepath.Join(data, "bucket"))
	p.waitOutput("ready in")
	p.cmd.Process.Signal(os.Interrupt)
	p.waitExit(0)

	if _, err := os.Stat(filepath.Join(data, savedCopy)); err != nil {
		t.Errorf("--fresh deleted a copy of a node directory: %v", err)
	}
}

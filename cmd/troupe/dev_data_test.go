package main

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
)

// --fresh deletes only the node directories, and the bucket only because of the bucket's own format.
func TestFreshDeletesOnlyNodesAndUnsupportedBucket(t *testing.T) {
	for marker, retainsBucket := range map[string]bool{"": true, "unsupported": false} {
		root := t.TempDir()
		retained := map[string]bool{
			"g[1]/node-5/store/MANIFEST":                false, // unsupported format
			"g[1]/node-1.old/store/MANIFEST":            true,
			"g1/node-1/store/MANIFEST":                  true, // matches g[1] as a pattern
			"g[1]/bucket/0123456789012345678901/marker": retainsBucket,
		}
		for file := range retained {
			path := filepath.Join(root, file)
			err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o750), os.WriteFile(path, []byte(marker), 0o600))
			if err != nil {
				t.Fatal(err)
			}
		}
		f := &devFlags{fresh: true}
		f.Dir, f.Out = filepath.Join(root, "g[1]"), io.Discard
		if err := f.prepareData(t.Context()); err != nil {
			t.Fatal(err)
		}
		for file, want := range retained {
			if _, err := os.Stat(filepath.Join(root, file)); (err == nil) != want {
				t.Errorf("marker %q: %s exists: %t, want %t", marker, file, err == nil, want)
			}
		}
	}
}

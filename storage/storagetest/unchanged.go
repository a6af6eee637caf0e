package storagetest

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// CheckUnchanged fails the test if f creates, modifies or deletes anything under dir.
func CheckUnchanged(t *testing.T, dir string, f func()) {
	t.Helper()
	before := describeTree(t, dir)
	f()
	if after := describeTree(t, dir); !slices.Equal(before, after) {
		t.Errorf("%s changed from\n%s\nto\n%s", dir, strings.Join(before, "\n"), strings.Join(after, "\n"))
	}
}

// describeTree lists the path, modification time and content hash of everything under dir.
func describeTree(t *testing.T, dir string) (lines []string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := e.Info()
		if err != nil {
			return err
		}

		var content []byte
		if !e.IsDir() {
			content, err = os.ReadFile(path)
		}
		lines = append(lines, fmt.Sprintf("%s %v %x", path, info.ModTime(), sha256.Sum256(content)))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return lines
}

package files

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/storage/storagetest/pagecache"
)

// Treating an unreadable directory as empty would make all data appear lost.
func TestUnreadableDirectoryReturnsError(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(dir, nil, 0o600); err != nil {
		t.Fatal(err)
	}

	if all, err := List(dir, "*.mem"); err == nil {
		t.Errorf("List = %v, want an error", all)
	}
	if all, err := ListValueLogs(dir); err == nil {
		t.Errorf("ListValueLogs = %v, want an error", all)
	}

	t.Run("DiscardUnsynced", func(t *testing.T) {
		pagecache.RequireEviction(t) // on an in-memory file system, it does not read the directory

		if err := DiscardUnsynced(dir); err == nil {
			t.Error("DiscardUnsynced succeeded, want an error")
		}
	})
}

// Sorting must be numeric, because file numbers can exceed Badger's zero padding.
func TestFilesAreListedByAge(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"100000.mem", "99999.mem", "100001.mem", "000001.vlog"} {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}

	want := []string{
		filepath.Join(dir, "99999.mem"), filepath.Join(dir, "100000.mem"), filepath.Join(dir, "100001.mem"),
	}
	all, err := List(dir, "*.mem")
	if err != nil {
		t.Fatalf("List: %v", err)
	}
	if !slices.Equal(all, want) {
		t.Errorf("List = %v, want %v", all, want)
	}

	if newest := Newest(dir, "*.mem"); newest != want[2] {
		t.Errorf("Newest = %s, want 100001.mem", newest)
	}
}

package badger

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/troupe-mq/troupe/storage/storagetest/syscallfault"
)

func TestOpenSyncsAncestorsOfNewStore(t *testing.T) {
	syscallfault.CheckSyncsAncestors(t, func(dir string) error {
		s, err := Open(testOptions(t, dir))
		if err != nil {
			return err
		}
		return s.Close()
	})
}

func TestOpenCreatesNoStoreBesideUnfinishedSalvage(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "store")
	mustClose(t, mustOpen(t, dir+PartialSuffix))

	s, err := Open(testOptions(t, dir))
	if err == nil {
		mustClose(t, s)
		t.Fatal("Open succeeded next to an unfinished salvage, want an error")
	}
	if _, err := os.Stat(dir); err == nil {
		t.Fatalf("the failed Open created %s", dir)
	}

	// An existing store is unaffected.
	if err := errors.Join(os.Rename(dir+PartialSuffix, dir), os.Mkdir(dir+PartialSuffix, 0o750)); err != nil {
		t.Fatal(err)
	}
	mustClose(t, mustOpen(t, dir))
}

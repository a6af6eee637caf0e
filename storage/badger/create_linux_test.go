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
	}
	if _, statErr := os.Stat(dir); err == nil || statErr == nil {
		t.Fatalf("got %v and %v, want an error and no directory", err, statErr)
	}
	if err := errors.Join(os.Rename(dir+PartialSuffix, dir), os.Mkdir(dir+PartialSuffix, 0o750)); err != nil {
		t.Fatal(err)
	}
	mustClose(t, mustOpen(t, dir)) // An existing store is unaffected.
}

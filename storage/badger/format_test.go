package badger

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/storagetest"
)

var formatMarker = fmt.Sprint(formatMarkerPrefix, storeFormat)

// replaceFormat returns a store whose marker and NODE files have the given name and content. An
// empty value removes the file.
func replaceFormat(t *testing.T, marker string, node []byte) string {
	t.Helper()
	dir := populatedDir(t)
	err := errors.Join(os.Remove(filepath.Join(dir, formatMarker)), os.RemoveAll(filepath.Join(dir, identityName)),
		os.WriteFile(filepath.Join(dir, ballastName), []byte("ballast"), 0o600))
	if marker != "" {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, marker), nil, 0o600))
	}
	if node != nil {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, identityName), node, 0o600))
	}
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

func sealedIdentity(format int) []byte {
	return sealValue(fmt.Appendf(newValueBuffer(0), `{"NodeID":3,"Format":%d}`, format))
}

func TestUnsupportedFormatIsRejectedUnchanged(t *testing.T) {
	newerMarker, corrupt := fmt.Sprint(formatMarkerPrefix, storeFormat+1), []byte("corrupt")
	retyped := sealValue(append(newValueBuffer(0), `{"NodeID":"three","Format":99}`...))
	for name, c := range map[string]struct {
		marker string
		node   []byte
		want   string
	}{
		"older":                   {"", sealedIdentity(storeFormat - 1), "older build in format 9"},
		"no NODE":                 {"", nil, "does not record its format"},
		"corrupt NODE":            {"", corrupt, "does not record its format"},
		"newer with other fields": {"", retyped, "newer build in format 99"},
		"newer with corrupt NODE": {newerMarker, corrupt, "newer build in format 11"},
		"only marker upgraded":    {newerMarker, sealedIdentity(storeFormat), "newer build in format 11"},
		"only NODE upgraded":      {formatMarker, sealedIdentity(storeFormat + 1), "newer build in format 11"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := replaceFormat(t, c.marker, c.node)
			check := func(_ *Store, err error) {
				t.Helper()
				if !errors.Is(err, storage.ErrUnsupportedFormat) || errors.Is(err, storage.ErrCorrupt) ||
					!strings.Contains(err.Error(), c.want) {
					t.Errorf("got error %v, want an unsupported format error with %q", err, c.want)
				}
			}
			storagetest.CheckUnchanged(t, dir, func() {
				check(Open(testOptions(t, dir)))
				check(Inspect(dir, nil))
			})
			// The other build was interrupted between the two renames of a quarantine.
			if err := os.Rename(dir, dir+nextSuffix); err != nil {
				t.Fatal(err)
			}
			storagetest.CheckUnchanged(t, filepath.Dir(dir), func() { check(Open(testOptions(t, dir))) })
		})
	}
}

func TestEitherFormatRecordIsSufficient(t *testing.T) {
	for _, dir := range []string{
		replaceFormat(t, formatMarker, []byte("corrupt")), replaceFormat(t, "", sealedIdentity(storeFormat)),
	} {
		s := mustOpen(t, dir)
		if all, err := s.Replicas(); err != nil || len(all) != 3 {
			t.Errorf("got replicas %v and error %v, want 3 replicas", all, err)
		}
		mustClose(t, s)
		if _, err := os.Stat(filepath.Join(dir, formatMarker)); err != nil {
			t.Error(err)
		}
	}
}

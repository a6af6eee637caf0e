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
	newerMarker := fmt.Sprint(formatMarkerPrefix, storeFormat+1)
	corrupt := []byte("corrupt")
	retyped := sealValue(append(newValueBuffer(0), `{"NodeID":"three","Format":99}`...))

	for name, c := range map[string]struct {
		marker string
		node   []byte
		want   string
	}{
		"older":                   {node: sealedIdentity(storeFormat - 1), want: "older build in format 9"},
		"no NODE":                 {want: "does not record its format"},
		"corrupt NODE":            {node: corrupt, want: "does not record its format"},
		"newer with other fields": {node: retyped, want: "newer build in format 99"},
		"newer with corrupt NODE": {marker: newerMarker, node: corrupt, want: "newer build in format 11"},
		"only marker upgraded": {
			marker: newerMarker, node: sealedIdentity(storeFormat), want: "newer build in format 11",
		},
		"only NODE upgraded": {
			marker: formatMarker, node: sealedIdentity(storeFormat + 1), want: "newer build in format 11",
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := replaceFormat(t, c.marker, c.node)
			check := func(_ *Store, err error) {
				t.Helper()
				if !errors.Is(err, storage.ErrUnsupportedFormat) {
					t.Fatalf("got error %v, want ErrUnsupportedFormat", err)
				}
				if errors.Is(err, storage.ErrCorrupt) {
					t.Errorf("got error %v, want an error other than ErrCorrupt", err)
				}
				if !strings.Contains(err.Error(), c.want) {
					t.Errorf("got error %q, want it to contain %q", err, c.want)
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
	for name, dir := range map[string]string{
		"only the marker": replaceFormat(t, formatMarker, []byte("corrupt")),
		"only NODE":       replaceFormat(t, "", sealedIdentity(storeFormat)),
	} {
		s := mustOpen(t, dir)
		if all := mustReplicas(t, s); len(all) != 3 {
			t.Errorf("%s: got replicas %v, want 3", name, all)
		}
		mustClose(t, s)

		if _, err := os.Stat(filepath.Join(dir, formatMarker)); err != nil {
			t.Errorf("%s: the format marker is missing after Open: %v", name, err)
		}
	}
}

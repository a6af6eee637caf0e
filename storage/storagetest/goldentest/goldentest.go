// Package goldentest compares stored and transmitted encodings with golden files.
//
// A golden file is never rewritten, because released builds still write and read its encoding. An
// encoding that gains a field gets a further revision instead: name.json, name.2.json, name.3.json.
// e2e/cmd/compatcheck verifies that the files of the previous release are unchanged.
package goldentest

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Advice completes the failure message of a test that pins an encoding.
const Advice = "Released builds write and read this encoding, so restore it instead of changing the expected " +
	"value. Add a field, or add a new format that waits for a level of troupe.version " +
	"(docs/internals/making-changes.md#stay-compatible)."

// CheckJSON verifies that got equals the last revision of the golden file at path, and that it has
// every field of all revisions with the same value. A version byte may precede the JSON. If update
// is set and got only adds fields, CheckJSON writes it as a new revision.
func CheckJSON(t testing.TB, path string, got []byte, update bool) {
	t.Helper()
	if err := checkRevisions(path, got, update); err != nil {
		t.Error(err)
	}
}

// CheckHex verifies that the hexadecimal form of a binary encoding is want.
func CheckHex(t testing.TB, got []byte, want string) {
	t.Helper()
	if hex.EncodeToString(got) != want {
		t.Errorf("encoded as\n%x\nwant\n%s\n%s", got, want, Advice)
	}
}

func checkRevisions(path string, got []byte, update bool) error {
	revisions, err := readRevisions(path)
	if err != nil {
		return err
	}

	for i, golden := range revisions {
		if err := checkSuperset(got, golden); err != nil {
			return fmt.Errorf("%s: %w in\n%s\n%s If no release contains the file, delete it and run the test with "+
				"-update", revisionPath(path, i+1), err, got, Advice)
		}
	}
	if len(revisions) > 0 && bytes.Equal(got, revisions[len(revisions)-1]) {
		return nil
	}

	next := revisionPath(path, len(revisions)+1)
	if !update {
		return fmt.Errorf("no golden file has this encoding; run the test with -update to create %s:\n%s", next, got)
	}
	return os.WriteFile(next, got, 0o644)
}

// readRevisions returns the contents of all revisions of a golden file, oldest first.
func readRevisions(path string) ([][]byte, error) {
	var revisions [][]byte
	for {
		golden, err := os.ReadFile(revisionPath(path, len(revisions)+1))
		if errors.Is(err, fs.ErrNotExist) {
			return revisions, nil
		}
		if err != nil {
			return nil, err
		}
		revisions = append(revisions, golden)
	}
}

func revisionPath(path string, revision int) string {
	if revision == 1 {
		return path
	}
	extension := filepath.Ext(path)
	return fmt.Sprintf("%s.%d%s", strings.TrimSuffix(path, extension), revision, extension)
}

// CheckAllUsed verifies that isUsed accepts the name of each golden file in dir, without its
// revision and extension. An unused file means that its message was removed or renamed.
func CheckAllUsed(t testing.TB, dir string, isUsed func(name string) bool) {
	t.Helper()
	files, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}

	for _, file := range files {
		if name, _, _ := strings.Cut(file.Name(), "."); !isUsed(name) {
			t.Errorf("%s: this build no longer encodes %s. %s", filepath.Join(dir, file.Name()), name, Advice)
		}
	}
}

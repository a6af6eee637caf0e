package files

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

// sparse returns a Prefiller of a file full of holes but for what it begins with, and the file's
// path.
func sparse(t *testing.T, begin []byte, size int64) (*Prefiller, string) {
	path := filepath.Join(t.TempDir(), "000001.vlog")
	f, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.Write(begin); err != nil {
		t.Fatal(err)
	}
	if err := f.Truncate(size); err != nil {
		t.Fatal(err)
	}
	p := NewPrefiller(&Advisor{on: true})
	p.advisor.current[valueLog] = path
	t.Cleanup(p.Close)
	if !p.turn() {
		t.Fatal("the file was not opened")
	}
	if hole, _ := p.nextHole(); hole >= size {
		t.Skip("the file system knows no holes")
	}
	return p, path
}

// nothingChanged fails unless a file holds what it began with, and zeros.
func nothingChanged(t *testing.T, path string, begin []byte, size int64) {
	t.Helper()
	got, err := os.ReadFile(path)
	if err != nil || int64(len(got)) != size || !bytes.HasPrefix(got, begin) || len(bytes.Trim(got[len(begin):], "\x00")) > 0 {
		t.Fatalf("the file changed: %d bytes, %v", len(got), err)
	}
}

func TestPrefillMakesPagesAndChangesNothing(t *testing.T) {
	const size = 4 << 20
	for _, written := range []int{0, 1, 20, 4095, 4096, 4097, 1<<20 + 77} {
		for _, bytes := range []int64{prefillBytes - 1, prefillBytes, 300_001, 2 << 20, 8 << 20} {
			t.Run(fmt.Sprintf("%d behind %d", bytes, written), func(t *testing.T) {
				begin := make([]byte, written)
				for i := range begin {
					begin[i] = byte(i%255 + 1)
				}
				p, path := sparse(t, begin, size)
				before, _ := p.nextHole()
				p.Prepare(bytes, bytes/3)
				nothingChanged(t, path, begin, size)
				p.hole = 0
				after, _ := p.nextHole()
				switch end := int64(written) + bytes; {
				case bytes < prefillBytes && after != before:
					t.Errorf("%d bytes are few, and were prepared for: the hole began at %d, now at %d", bytes, before, after)
				case bytes >= prefillBytes && (after > end || after < min(end, size)-2*pageBytes):
					t.Errorf("the hole begins at %d, what is to be written ends at %d", after, end)
				}
			})
		}
	}
}

func TestPrefillFollowsTheValueLog(t *testing.T) {
	p, first := sparse(t, nil, 1<<20)
	p.Prepare(512<<10, 0)
	q, second := sparse(t, []byte("x"), 1<<20)
	q.Close()
	p.advisor.current[valueLog] = second
	p.Prepare(512<<10, 0)
	if hole, _ := p.nextHole(); p.file.Name() != second || hole < 500<<10 {
		t.Errorf("%s is prepared to %d, want %s", p.file.Name(), hole, second)
	}
	nothingChanged(t, first, nil, 1<<20)
	nothingChanged(t, second, []byte("x"), 1<<20)
	p.advisor.current[valueLog] = filepath.Join(t.TempDir(), "none")
	if p.Prepare(512<<10, 0); p.file != nil {
		t.Error("a file that is not there was opened")
	}
}

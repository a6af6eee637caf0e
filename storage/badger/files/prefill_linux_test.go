package files

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

// newSparsePrefiller creates a sparse file that starts with prefix, and returns its Prefiller and
// path.
func newSparsePrefiller(t *testing.T, prefix []byte, size int64) (*Prefiller, string) {
	path := filepath.Join(t.TempDir(), "000001.vlog")
	f, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.Write(prefix); err != nil {
		t.Fatal(err)
	}
	if err := f.Truncate(size); err != nil {
		t.Fatal(err)
	}
	p := NewPrefiller(&Advisor{enabled: true})
	p.advisor.current[valueLog] = path
	t.Cleanup(p.Close)
	if !p.openActiveFile() {
		t.Fatal("the file was not opened")
	}
	if hole, _ := p.nextHole(); hole >= size {
		t.Skip("file system does not support sparse files")
	}
	return p, path
}

// checkFileUnchanged checks that the file contains prefix followed by zeros.
func checkFileUnchanged(t *testing.T, path string, prefix []byte, size int64) {
	t.Helper()
	got, err := os.ReadFile(path)
	if err != nil || int64(len(got)) != size || !bytes.HasPrefix(got, prefix) ||
		len(bytes.Trim(got[len(prefix):], "\x00")) > 0 {
		t.Fatalf("the file changed: %d bytes, %v", len(got), err)
	}
}

func TestPrefillAllocatesWithoutChangingData(t *testing.T) {
	const size = 4 << 20
	for _, written := range []int{0, 1, 20, 4095, 4096, 4097, 1<<20 + 77} {
		for _, bytes := range []int64{minPrefillBytes - 1, minPrefillBytes, 300_001, 2 << 20, 8 << 20} {
			t.Run(fmt.Sprintf("%d after %d", bytes, written), func(t *testing.T) {
				prefix := make([]byte, written)
				for i := range prefix {
					prefix[i] = byte(i%255 + 1)
				}
				p, path := newSparsePrefiller(t, prefix, size)
				before, _ := p.nextHole()
				p.Prepare(bytes)
				checkFileUnchanged(t, path, prefix, size)
				p.hole = 0
				after, _ := p.nextHole()
				switch end := int64(written) + bytes; {
				case bytes < minPrefillBytes && after != before:
					t.Errorf("small write of %d bytes was prefilled: hole moved from %d to %d", bytes, before, after)
				case bytes >= minPrefillBytes && (after > end || after < min(end, size)-2*pageBytes):
					t.Errorf("hole starts at %d, want just before the end of the write at %d", after, end)
				}
			})
		}
	}
}

func TestPrefillFollowsTheValueLog(t *testing.T) {
	p, first := newSparsePrefiller(t, nil, 1<<20)
	p.Prepare(512 << 10)
	q, second := newSparsePrefiller(t, []byte("x"), 1<<20)
	q.Close()
	p.advisor.current[valueLog] = second
	p.Prepare(512 << 10)
	if hole, _ := p.nextHole(); p.file.Name() != second || hole < 500<<10 {
		t.Errorf("%s is prepared to %d, want %s", p.file.Name(), hole, second)
	}
	checkFileUnchanged(t, first, nil, 1<<20)
	checkFileUnchanged(t, second, []byte("x"), 1<<20)
	p.advisor.current[valueLog] = filepath.Join(t.TempDir(), "none")
	if p.Prepare(512 << 10); p.file != nil {
		t.Error("Prefiller has an open file for a nonexistent path")
	}
}

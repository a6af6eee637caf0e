package badger

import (
	"bytes"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/storage/badger/files"
)

// resident returns how many KiB of this process's memory are a file's.
func resident(t *testing.T, path string) (kib int) {
	t.Helper()
	text, err := os.ReadFile("/proc/self/smaps")
	if err != nil {
		t.Skip(err)
	}
	of := false
	for line := range strings.Lines(string(text)) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), ":")
		if strings.Contains(name, "-") { // where a map is, and of what
			of = strings.HasSuffix(strings.TrimSpace(line), path)
		}
		if of && name == "Rss" {
			n, err := strconv.Atoi(strings.Fields(value)[0])
			if err != nil {
				t.Fatal(err)
			}
			kib += n
		}
	}
	return kib
}

// A file of the value log is memory of the process while it is written, and not any more when it
// is full; what it holds is there to be read.
func TestFullFilesTakeNoMemory(t *testing.T) {
	s := opened(t, t.TempDir())
	defer closed(t, s)
	l := newRetained(1, 1<<40, 1<<20)
	fillRandom(l.data, 1)
	written(t, s, l.next(4))
	first := files.Newest(s.options.Dir, "*.vlog")
	if kib := resident(t, first); kib < 4<<10 {
		t.Fatalf("%d KiB of the file that is written are resident: the test looks at the wrong place", kib)
	}
	for files.Newest(s.options.Dir, "*.vlog") == first {
		written(t, s, l.next(4))
	}
	if kib := resident(t, first); kib > 1<<10 {
		t.Errorf("%d KiB of a full file are resident", kib)
	}
	got, err := s.Entries(1, 11, 12, 1<<20)
	if err != nil || len(got) != 1 || !bytes.Equal(got[0].Data, l.data) {
		t.Errorf("its first entry: %d entries, %v", len(got), err)
	}
}

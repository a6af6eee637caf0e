package badger

import (
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/storage/badger/files"
)

// residentKiB returns the resident size of this process's mappings of path.
func residentKiB(t *testing.T, path string) (kib int) {
	t.Helper()
	text, err := os.ReadFile("/proc/self/smaps")
	if err != nil {
		t.Skip(err)
	}

	inMapping := false
	for line := range strings.Lines(string(text)) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), ":")
		if strings.Contains(name, "-") { // mapping header line
			inMapping = strings.HasSuffix(strings.TrimSpace(line), path)
		}
		if inMapping && name == "Rss" {
			n, err := strconv.Atoi(strings.Fields(value)[0])
			if err != nil {
				t.Fatal(err)
			}
			kib += n
		}
	}
	return kib
}

// A value log file counts toward RSS only while it is active, and remains readable afterwards.
func TestFullValueLogLeavesResidentSet(t *testing.T) {
	s := mustOpen(t, t.TempDir())
	defer mustClose(t, s)
	l := newLogGenerator(1, retainAll, 1<<20)
	fillRandom(l.data, 1)

	mustWrite(t, s, l.nextAppend(4))
	first := files.Newest(s.options.Dir, "*.vlog")
	if kib := residentKiB(t, first); kib < 4<<10 {
		t.Fatalf("%d KiB of the active file are resident, want at least 4096", kib)
	}

	for files.Newest(s.options.Dir, "*.vlog") == first {
		mustWrite(t, s, l.nextAppend(4))
	}
	if kib := residentKiB(t, first); kib > 1<<10 {
		t.Errorf("%d KiB of a full file are resident, want at most 1024", kib)
	}

	checkEntries(t, "read from the full file", mustRead(t, s, 1, 11, 12, 1<<20), 1, l.data)
}

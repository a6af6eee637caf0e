package badger

import (
	"os"
	"testing"

	"github.com/troupe-mq/troupe/storage/badger/files"
)

func TestWriteBufferBytesFollowMemoryAndDisk(t *testing.T) {
	tests := []struct {
		name                       string
		configured, capacity, want int64
	}{
		{name: "default", want: 32 << 20},
		{name: "small node", configured: 16 << 20, capacity: 4 << 40, want: 16 << 20},
		{name: "medium node", configured: 128 << 20, capacity: 4 << 40, want: 128 << 20},
		{name: "large node", configured: 2 << 30, capacity: 4 << 40, want: 256 << 20},
		{name: "small disk", configured: 2 << 30, capacity: 1 << 30, want: 4 << 20},
		{name: "disk of unknown size", configured: 2 << 30, want: 256 << 20},
	}
	for _, test := range tests {
		if got := writeBufferBytesFor(test.configured, test.capacity); got != test.want {
			t.Errorf("%s: got %d MiB, want %d MiB", test.name, got>>20, test.want>>20)
		}
	}
}

// Badger's mapping must have space for the flush of a large buffer. The files must nevertheless
// remain small, because only sealed files are freed.
func TestLargeWriteBufferDoesNotEnlargeValueLogFiles(t *testing.T) {
	options := testOptions(t, t.TempDir())
	options.ValueLogBytes = minValueLogBytes
	options.WriteBufferBytes = maxWriteBufferBytes
	s := mustOpenWith(t, options)
	defer mustClose(t, s)

	first := files.Newest(options.Dir, "*.vlog")
	largestTransaction := 2*s.WriteBufferBytes() + baseJobBytes
	if got, want := sizeOfFile(t, first), minValueLogBytes+largestTransaction; got < want {
		t.Errorf("Badger maps %d MiB, want at least %d MiB", got>>20, want>>20)
	}

	const writeMiB = 4
	log := newLogGenerator(1, retainAll, 1<<20)
	for files.Newest(options.Dir, "*.vlog") == first {
		mustWrite(t, s, log.nextAppend(writeMiB))
	}

	if got, want := sizeOfFile(t, first)>>20, int64(minValueLogBytes>>20); got != want {
		t.Errorf("the sealed file has %d MiB, want %d MiB", got, want)
	}
}

func sizeOfFile(t *testing.T, path string) int64 {
	t.Helper()
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	return info.Size()
}

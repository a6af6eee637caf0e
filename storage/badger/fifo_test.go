//go:build !race

// Excluded from race builds; see reclaim_test.go.

package badger

import (
	"bufio"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// TestFIFOStaysSmall writes four times the retention size through a log. In steady state, space
// amplification must not exceed 1.8. Write amplification is only logged.
func TestFIFOStaysSmall(t *testing.T) {
	longtest.Require(t)
	dir := t.TempDir()
	s, err := Open(Options{Dir: dir, Fatal: func(err error) { t.Error(err) }, ExtentFileBytes: 64 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer mustClose(t, s)

	const entry, live, total = 256 << 10, 384 << 20, 1536 << 20
	l := newLogGenerator(1, live/entry, entry)
	for i := range l.data {
		l.data[i] = byte(i*i>>3 ^ i)
	}

	writtenBefore := deviceBytes(t)
	worst := 0.0
	for i := range total / entry / 4 {
		mustWrite(t, s, l.nextAppend(4))
		if i%16 == 0 && i*4*entry > 2*live {
			worst = max(worst, float64(files.SizeOf(dir, "*"))/live)
		}
	}

	amplification := float64(deviceBytes(t)-writtenBefore) / total
	t.Logf("peak space amplification %.2f, write amplification %.2f", worst, amplification)
	if worst > 1.8 {
		t.Errorf("space amplification = %.2f, want at most 1.8", worst)
	}
}

// deviceBytes returns the bytes that this process has written to block devices, or 0 if unknown.
func deviceBytes(t *testing.T) (n int64) {
	t.Helper()
	f, err := os.Open("/proc/self/io")
	if err != nil {
		return 0
	}
	defer f.Close()
	for lines := bufio.NewScanner(f); lines.Scan(); {
		if v, ok := strings.CutPrefix(lines.Text(), "write_bytes: "); ok {
			fmt.Sscan(v, &n)
		}
	}
	return n
}

//go:build unix

package resources

import (
	"path/filepath"
	"strings"
	"testing"
)

// checkError requires err to contain want, or to be nil if want is empty.
func checkError(t *testing.T, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
		t.Errorf("got error %v, want %q", err, want)
	}
}

func TestCheckMemory(t *testing.T) {
	checkError(t, CheckMemory(256<<20, 256<<20-1), "at least 256 MiB")
	checkError(t, CheckMemory(256<<20, 256<<20), "")
	checkError(t, CheckMemory(256<<20, 0), "")
}

func TestCheckVolume(t *testing.T) {
	for total, want := range map[int64]string{0: "", 2624 << 20: "", 2624<<20 - 1: "at least 2624 MiB"} {
		checkError(t, checkVolumeSize("data", total, 2<<30, 64<<20), want)
	}
	missing := filepath.Join(t.TempDir(), "a", "b")
	checkError(t, CheckVolume(missing, 1<<60, 0), "disk.free.min.bytes")
	checkError(t, CheckVolume(missing, 1<<10, 0), "")
}

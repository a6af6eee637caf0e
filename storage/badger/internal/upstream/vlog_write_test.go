//go:build long && linux

package upstream

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

const (
	writeCount = 512
	writeSize  = 128 << 10
)

func TestValueLogWritesCausePageFaults(t *testing.T) {
	value := bytes.Repeat([]byte("v"), writeSize)
	measureBadger := func(name string, advice uintptr) int64 {
		dir := t.TempDir()
		db := open(t, options(dir).WithValueLogFileSize(256<<20).WithBlockCacheSize(1<<20))
		defer db.Close()

		adviseValueLog(t, advice)
		return measure(t, name, func(i int) { must(t, set(db, fmt.Sprint(i), value)) })
	}
	measureBadger("Badger", unix.MADV_NORMAL)
	faults := measureBadger("Badger with MADV_RANDOM", unix.MADV_RANDOM)

	file, err := os.Create(filepath.Join(t.TempDir(), "control"))
	must(t, err)
	defer file.Close()
	measure(t, "plain file", func(i int) {
		_, err := file.WriteAt(value, int64(i*writeSize))
		must(t, err)
		must(t, file.Sync())
	})

	// Only the count without readahead is checked, because readahead differs between systems.
	pages := int64(writeCount * writeSize / os.Getpagesize())
	expectDefect(t, faults >= pages*9/10, "%d page faults for %d pages of values", faults, pages)
}

// measure logs the cost of writeCount writes and returns their page faults.
func measure(t *testing.T, name string, write func(i int)) int64 {
	var before, after unix.Rusage
	must(t, unix.Getrusage(unix.RUSAGE_SELF, &before))
	for i := range writeCount {
		write(i)
	}
	must(t, unix.Getrusage(unix.RUSAGE_SELF, &after))

	faults := int64(after.Minflt + after.Majflt - before.Minflt - before.Majflt)
	cpu := time.Duration(after.Utime.Nano() + after.Stime.Nano() - before.Utime.Nano() - before.Stime.Nano())
	dirtied := (after.Oublock - before.Oublock) * 512
	t.Logf("%s: %d page faults, %d ms of CPU time, %d MiB dirtied", name, faults, cpu.Milliseconds(), dirtied>>20)
	return faults
}

// adviseValueLog calls madvise on the only value log file that this process has mapped.
func adviseValueLog(t *testing.T, advice uintptr) {
	maps, err := os.ReadFile("/proc/self/maps")
	must(t, err)

	for line := range strings.Lines(string(maps)) {
		if !strings.HasSuffix(line, ".vlog\n") {
			continue
		}

		var start, end uintptr
		_, err := fmt.Sscanf(line, "%x-%x", &start, &end)
		must(t, err)
		if _, _, errno := unix.Syscall(unix.SYS_MADVISE, start, end-start, advice); errno != 0 {
			t.Fatal(errno)
		}
		return
	}
	t.Fatal("no value log file is mapped")
}

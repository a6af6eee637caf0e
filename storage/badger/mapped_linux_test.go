package badger

import (
	"bytes"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/badger/internal/compat"
)

// mappingKiB returns the sum of a field of /proc/self/smaps over the mappings of path.
func mappingKiB(t *testing.T, path, field string) (kib int) {
	t.Helper()
	text, err := os.ReadFile("/proc/self/smaps")
	if err != nil {
		t.Fatal(err)
	}

	inMapping := false
	for line := range strings.Lines(string(text)) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), ":")
		if strings.Contains(name, "-") { // mapping header line
			inMapping = strings.HasSuffix(strings.TrimSpace(line), path)
		}
		if inMapping && name == field {
			n, err := strconv.Atoi(strings.Fields(value)[0])
			if err != nil {
				t.Fatal(err)
			}
			kib += n
		}
	}
	return kib
}

// Before Linux 6.14, a mapping retains its page tables, however few of its pages are resident. A
// value log file is therefore mapped only while it is active, also after reads and restarts.
func TestSealedValueLogIsUnmapped(t *testing.T) {
	dir := t.TempDir()
	s := mustOpen(t, dir)
	defer func() { mustClose(t, s) }()
	l := newLogGenerator(1, retainAll, 8<<10)
	fillRandom(l.data, 1)

	a := l.nextAppend(4)
	machine := bytes.Repeat([]byte("state"), 10_000)
	a.Checkpoint = &storage.Checkpoint{Position: a.State.Start, Conf: &raftpb.ConfState{}, Machine: machine}
	mustWrite(t, s, a)
	first := files.Newest(dir, "*.vlog")
	if kib := mappingKiB(t, first, "Rss"); kib < 32 {
		t.Fatalf("%d KiB of the active file are resident, want at least 32", kib)
	}

	checkUnmapped := func(when, path string) {
		t.Helper()
		checkEntries(t, when, mustRead(t, s, 1, 11, 12, 1<<20), 1, l.data)
		if c, err := s.Checkpoint(1); err != nil || !bytes.Equal(c.Machine, machine) {
			t.Errorf("%s: the checkpoint differs (error: %v)", when, err)
		}

		size, resident := mappingKiB(t, path, "Size"), mappingKiB(t, path, "Rss")
		if size > os.Getpagesize()>>10 || resident > 0 {
			t.Errorf("%s: %d KiB of %s are mapped and %d KiB resident, want one page that is not resident",
				when, size, path, resident)
		}
	}

	compat.SealValueLog(s.db)
	mustWrite(t, s, l.nextAppend(4))
	checkUnmapped("after sealing", first)

	mustWrite(t, s, l.nextAppend(4))
	second := files.Newest(dir, "*.vlog")
	mustClose(t, s)
	s = mustOpen(t, dir)
	checkUnmapped("after a restart", first)
	checkUnmapped("after a restart", second)
}

// Without the advice, each commit would write back entire large folios.
func TestActiveFilesHaveRandomAccessAdvice(t *testing.T) {
	s := mustOpen(t, t.TempDir())
	defer mustClose(t, s)
	l := newLogGenerator(1, retainAll, 8<<10)
	compat.ForceSealValueLog(s.db)
	mustWrite(t, s, l.nextAppend(1))

	smaps, err := os.ReadFile("/proc/self/smaps")
	if err != nil {
		t.Fatal(err)
	}
	for _, pattern := range []string{"*.mem", "*.vlog"} {
		path := files.Newest(s.options.Dir, pattern)
		_, mapping, _ := strings.Cut(string(smaps), path+"\n")
		_, flags, _ := strings.Cut(mapping, "VmFlags:")
		flags, _, _ = strings.Cut(flags, "\n")
		if !slices.Contains(strings.Fields(flags), "rr") {
			t.Errorf("%s is mapped with the flags %q, want rr among them", path, flags)
		}
	}
}

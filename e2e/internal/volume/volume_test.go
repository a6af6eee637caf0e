//go:build linux && root

package volume

import (
	"bytes"
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestVolumeStoresDelaysAndCountsRequests(t *testing.T) {
	const latency, requests = 20 * time.Millisecond, 32
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	v, err := Mount(Model{Latency: latency}, 256<<20)
	check(err)
	defer v.Close()
	f, err := os.OpenFile(filepath.Join(v.Dir, "file"), os.O_CREATE|os.O_RDWR|unix.O_DIRECT|unix.O_DSYNC, 0o600)
	check(err)
	defer f.Close()
	aligned, err := unix.Mmap(-1, 0, requests*maxRequestBytes, unix.PROT_READ|unix.PROT_WRITE,
		unix.MAP_ANON|unix.MAP_PRIVATE)
	check(err)
	defer unix.Munmap(aligned)
	rand.Read(aligned)
	want := bytes.Clone(aligned)

	before, err := v.Counts()
	check(err)
	_, err = f.Write(aligned)
	check(err)
	clear(aligned)
	_, err = f.ReadAt(aligned, 0)
	check(err)
	if !bytes.Equal(aligned, want) {
		t.Error("the file differs from the written data")
	}
	after, err := v.Counts()
	check(err)
	for name, got := range map[string]int64{
		"reads":                        after.Reads - before.Reads,
		"writes":                       after.Writes - before.Writes,
		"read bytes ÷ request size":    (after.ReadBytes - before.ReadBytes) / maxRequestBytes,
		"written bytes ÷ request size": (after.WrittenBytes - before.WrittenBytes) / maxRequestBytes,
	} {
		if got < requests || got > 3*requests { // metadata and split requests add I/Os
			t.Errorf("%s: got %d, want %d to %d", name, got, requests, 3*requests)
		}
	}
	if after.Flushes == before.Flushes {
		t.Error("a synchronous write counted no flush")
	}

	for name, access := range map[string]func([]byte, int64) (int, error){"read": f.ReadAt, "write": f.WriteAt} {
		start := time.Now()
		_, err = access(aligned[:4096], 0)
		check(err)
		if elapsed := time.Since(start); elapsed < latency {
			t.Errorf("a %s took %s, want at least %s", name, elapsed, latency)
		}
	}

	check(errors.Join(f.Close(), v.Close()))
	if _, err := os.Stat(filepath.Dir(v.Dir)); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the volume's directory was not removed: %v", err)
	}
}

//go:build !race

package wal

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"golang.org/x/sys/unix"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger"
	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/storagetest/cputime"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// These tests count bytes for the whole process, so they must not run in parallel.

const mib = 1 << 20

// ioCounters returns the fields of /proc/self/io.
func ioCounters(t testing.TB) map[string]int64 {
	content, err := os.ReadFile("/proc/self/io")
	if err != nil {
		t.Skipf("I/O accounting is unavailable: %v", err)
	}
	counters := map[string]int64{}
	for line := range strings.Lines(string(content)) {
		var name string
		var n int64
		if _, err := fmt.Sscan(line, &name, &n); err == nil {
			counters[strings.TrimSuffix(name, ":")] = n
		}
	}
	return counters
}

// countIO returns the increase of the I/O counters during f.
func countIO(t testing.TB, f func()) map[string]int64 {
	before := ioCounters(t)
	f()
	after := ioCounters(t)
	for name := range after {
		after[name] -= before[name]
	}
	return after
}

// workload writes to partitions in rotation. Two thirds of them are followers.
type workload struct {
	partitions, perWrite int
	entryBytes           int
	retainBytes          int // per partition; trimmed in steps of half this size
	permanent            int // number of partitions that are never trimmed
	lowRateBytes         int // added to replica 1, which is never trimmed, by each write
}

type layoutFixture struct {
	*Store
	t       testing.TB
	options badger.Options
	live    int64
}

func newLayoutFixture(t testing.TB, extents bool) *layoutFixture {
	f := &layoutFixture{t: t, options: testOptions(t, t.TempDir())}
	f.options.DisableExtents = !extents
	f.open()
	t.Cleanup(func() { f.check(f.Close()) })
	return f
}

func (f *layoutFixture) check(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *layoutFixture) open() {
	s, err := Open(f.options)
	f.check(err)
	f.Store = s
}

// evict drops the data files from the page cache, except for the newest keep files of each kind.
func (f *layoutFixture) evict(keep int) {
	for _, pattern := range []string{"*.vlog", "extents/*"} {
		paths, _ := filepath.Glob(filepath.Join(f.options.Dir, pattern))
		for _, path := range paths[:max(0, len(paths)-keep)] {
			if file, err := os.Open(path); err == nil {
				f.check(unix.Fadvise(int(file.Fd()), 0, 0, unix.FADV_DONTNEED))
				f.check(file.Close())
			}
		}
	}
}

func (f *layoutFixture) diskBytes() int64 {
	return files.SizeOf(f.options.Dir, "*") + files.SizeOf(filepath.Join(f.options.Dir, "extents"), "*")
}

// run writes totalBytes. It evicts older files, as if the data exceeded the page cache.
func (f *layoutFixture) run(w workload, totalBytes int) {
	data := make([]byte, max(w.entryBytes, w.lowRateBytes))
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	states := make([]storage.State, w.partitions+1)

	next := func(i, size int) storage.Append {
		s := &states[i]
		s.RaftGroup, s.Replica = 1, storage.ReplicaID(i+1)
		s.Last.Index++
		f.live += int64(size)
		keep := uint64(w.retainBytes / size)

		// Partitions are trimmed at different times.
		if i > w.permanent && s.Last.Index > keep && (s.Last.Index+uint64(i)*7919)%(keep/2) == 0 {
			f.live -= int64(s.Last.Index-keep-s.Start.Index) * int64(size)
			s.Start.Index = s.Last.Index - keep
		}

		entry := &raftpb.Entry{Index: new(s.Last.Index), Data: data[:size]}
		return storage.Append{State: *s, Entries: []*raftpb.Entry{entry}, Cold: i%3 != 0}
	}

	for n := 0; n < totalBytes/w.entryBytes; {
		var appends []storage.Append
		for range w.perWrite {
			appends = append(appends, next(1+n%w.partitions, w.entryBytes))
			n++
			if n%(32*mib/w.entryBytes) == 0 {
				f.evict(3)
			}
		}
		if w.lowRateBytes > 0 {
			appends = append(appends, next(0, w.lowRateBytes))
		}
		f.check(f.Write(appends))
	}
}

// reclaimUntil performs cleanup until done returns true.
func (f *layoutFixture) reclaimUntil(done func() bool) {
	f.t.Helper()
	polltest.Eventually(f.t, "space is reclaimed", func(context.Context) error {
		for more := true; more; {
			var err error
			more, err = f.Reclaim()
			f.check(err)
		}

		if !done() {
			return fmt.Errorf("%d MiB on disk, %d MiB live", f.diskBytes()/mib, f.live/mib)
		}
		return nil
	})
}

// coldRead returns the bytes read from disk per byte of a replica's log.
func (f *layoutFixture) coldRead(r storage.ReplicaID) float64 {
	f.check(f.Close()) // mapped pages cannot be evicted
	f.open()
	f.evict(0)

	state, size := f.replicaStatus(r).State, 0
	io := countIO(f.t, func() {
		for next := state.Start.Index + 1; next <= state.Last.Index; {
			entries, err := f.Entries(r, next, state.Last.Index+1, mib)
			f.check(err)
			for _, e := range entries {
				next++
				size += len(e.Data)
			}
		}
	})
	return float64(io["read_bytes"]) / float64(size)
}

// constantBytes is the usage allowed in addition to 1.3 times the live data. It covers the WAL, the
// memtables and 32 MiB of dead extents. These workloads barely use the value log.
const constantBytes = 48 * mib

func (f *layoutFixture) isWithinSpaceLimit() bool { return f.diskBytes() <= f.live*13/10+constantBytes }

func TestLayoutDeletesExpiredDataWithoutReading(t *testing.T) {
	f := newLayoutFixture(t, true)
	const total = 160 * mib

	io := countIO(t, func() {
		f.run(workload{partitions: 8, perWrite: 8, entryBytes: 250_000, retainBytes: 2 * mib}, total)
		f.reclaimUntil(f.isWithinSpaceLimit)
	})

	// rchar includes cached reads, and read_bytes includes page faults.
	if read := max(io["rchar"], io["read_bytes"]); read > total/10 {
		t.Errorf("read %d MiB while writing %d MiB, want at most 10%%", read/mib, total/mib)
	}
}

// Every file remains 5/8 live, so deleting whole files cannot meet the limit.
func TestLayoutBoundsDiskUsageWithMixedRetention(t *testing.T) {
	longtest.Require(t)
	f := newLayoutFixture(t, true)

	f.run(workload{partitions: 8, perWrite: 8, entryBytes: 250_000, retainBytes: mib / 2, permanent: 5}, 280*mib)
	f.reclaimUntil(f.isWithinSpaceLimit)

	f.check(storage.Verify(t.Context(), f, func(p storage.VerifyProgress) {
		if p.Report != nil && !p.Report.IsIntact() {
			t.Errorf("reclamation corrupted live entries: %v", p.Report.Corruptions)
		}
	}))
}

func TestLayoutBoundsColdReadAmplification(t *testing.T) {
	longtest.Require(t)
	for size, extents := range map[int]bool{16_000: true, 3000: false, 500: true} {
		f := newLayoutFixture(t, extents)
		f.run(workload{partitions: 4, perWrite: 2, entryBytes: 100_000, permanent: 4, lowRateBytes: size}, 40*mib)
		f.reclaimUntil(func() bool { return true })

		for r := range storage.ReplicaID(2) {
			ratio := f.coldRead(r + 1)
			t.Logf("%d-byte entries, replica %d: %.2f", size, r+1, ratio)
			if ratio > 2 {
				t.Errorf("%d-byte entries: cold read of replica %d read %.1f times its size, want at most 2",
					size, r+1, ratio)
			}
		}
	}
}

func TestLayoutBoundsWritesToManyBusyPartitions(t *testing.T) {
	longtest.Require(t)
	const total = 48 * mib
	for size, limit := range map[int]float64{16_000: 2.2, 2000: 2.5} { // the WAL and the value log
		f := newLayoutFixture(t, true)
		f.segments.grown = [2]int64{total, total} // exclude the zeros, which are written only once

		io := countIO(t, func() {
			f.run(workload{partitions: 1000, perWrite: 128, entryBytes: size, permanent: 1000}, total)
			f.check(f.commitBuffered())
		})

		if ratio := float64(io["write_bytes"]) / total; ratio > limit {
			t.Errorf("%d-byte entries: wrote %.2f times the data, want at most %.1f", size, ratio, limit)
		}
		if got := f.Usage().InExtents; got > 0 {
			t.Errorf("%d-byte entries: %d bytes are in extents, want 0", size, got)
		}
	}
}

// Each flush also deletes trimmed packs.
func TestLayoutRespectsTransactionLimitWith10000Partitions(t *testing.T) {
	longtest.Require(t)
	f := newLayoutFixture(t, true)
	f.run(workload{partitions: 10_000, perWrite: 1300, entryBytes: 100, retainBytes: 400}, 16*mib)
	f.reclaimUntil(func() bool { return f.Usage().InBadger <= 3*f.live })
}

// BenchmarkLayout produces the measurements in ADR 8. Run it with -benchtime 1x.
func BenchmarkLayout(b *testing.B) {
	tests := []struct {
		name  string
		total int
		workload
	}{
		{name: "bulk", total: 2048 * mib, workload: workload{
			partitions: 16, perWrite: 8, entryBytes: 250_000, retainBytes: 24 * mib,
		}},
		{name: "mixed", total: 2048 * mib, workload: workload{
			partitions: 16, perWrite: 8, entryBytes: 250_000, retainBytes: 8 * mib, permanent: 4, lowRateBytes: 16_000,
		}},
		{name: "small", total: 512 * mib, workload: workload{
			partitions: 16, perWrite: 128, entryBytes: 1100, retainBytes: 12 * mib,
		}},
		{name: "wide", total: 1024 * mib, workload: workload{
			partitions: 500, perWrite: 128, entryBytes: 16_000, retainBytes: mib,
		}},
		{name: "merged", total: 2048 * mib, workload: workload{
			partitions: 500, perWrite: 128, entryBytes: 16_000, retainBytes: mib / 2, permanent: 250,
		}},
		{name: "thin", total: 512 * mib, workload: workload{
			partitions: 1000, perWrite: 128, entryBytes: 2000, retainBytes: mib / 4,
		}},
	}

	for _, c := range tests {
		for _, extents := range []bool{false, true} {
			b.Run(fmt.Sprintf("%s/extents=%v", c.name, extents), func(b *testing.B) {
				f := newLayoutFixture(b, extents)
				if c.name == "merged" {
					f.check(f.Close())
					f.options.MergeDelay = time.Second
					f.open()
				}
				benchmarkLayout(b, f, c.workload, c.total)
			})
		}
	}
}

func benchmarkLayout(b *testing.B, f *layoutFixture, w workload, total int) {
	var io map[string]int64
	cpu := cputime.Time(b, func() {
		io = countIO(b, func() {
			begin := time.Now()
			f.run(w, total)
			b.ReportMetric(float64(total)/mib/time.Since(begin).Seconds(), "MiB/s")
			b.ReportMetric(float64(f.diskBytes())/float64(f.live), "busy-disk/live")

			last, changed := int64(math.MaxInt64), time.Now()
			f.reclaimUntil(func() bool {
				if disk := f.diskBytes(); disk != last {
					last, changed = disk, time.Now()
				}
				return time.Since(changed) > 2*time.Second
			})
		})
	})

	b.ReportMetric(cpu.Seconds()/float64(total)*(1<<30), "cpu-s/GiB")
	b.ReportMetric(float64(io["read_bytes"])/float64(total), "read/data")
	b.ReportMetric(float64(io["write_bytes"])/float64(total), "written/data")
	b.ReportMetric(float64(f.diskBytes())/float64(f.live), "idle-disk/live")

	states, err := f.Replicas()
	f.check(err)
	b.ReportMetric(f.coldRead(states[0].Replica), "cold-read/size")
	f.check(f.Close())
	b.ReportMetric(cputime.Time(b, f.open).Seconds()*1000, "open-cpu-ms")
}

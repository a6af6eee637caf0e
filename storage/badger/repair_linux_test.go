package badger

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/dgraph-io/badger/v4"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/storagetest"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// The repair contract test of package wal covers the store without extents.
func TestRepairContract(t *testing.T) {
	longtest.Require(t)

	storagetest.RunRepair(t, 20, func(dir string) (storage.Store, error) {
		s, err := Open(extentOptions(t, dir))
		return auditedStore{s, t}, err
	}, storagetest.DamageFiles)
}

// repairFixture is a store whose replica 1 has the committed entries 11 to 40. The first two of
// their three packs are alone in a file.
type repairFixture struct {
	*Store
	t       *testing.T
	options Options
	state   storage.State
	entries []*raftpb.Entry // by index
	packs   []packRef
}

// forEachPackKind runs test with Badger values and with extents.
func forEachPackKind(t *testing.T, test func(*repairFixture)) {
	for name, extents := range map[string]bool{"value log": false, "extents": true} {
		t.Run(name, func(t *testing.T) { test(newRepairFixture(t, extents)) })
	}
}

func newRepairFixture(t *testing.T, extents bool) *repairFixture {
	f := &repairFixture{t: t, options: testOptions(t, t.TempDir()), entries: make([]*raftpb.Entry, 11)}
	f.options.DisableExtents = !extents
	f.Store = mustOpenWith(t, f.options)
	t.Cleanup(func() { mustClose(t, f.Store) })

	start := storage.Position{Index: 10, Term: 5}
	f.state = storage.State{RaftGroup: 1, Replica: 1, Start: start, Last: start}
	f.extend(10, 8000)
	f.extend(10, 8000)
	f.reopen()
	f.extend(10, 8000)
	f.reopen()
	f.packs = indexedPacks(t, f.Store, 1)
	return f
}

func (f *repairFixture) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

// extend appends n committed entries with distinct data.
func (f *repairFixture) extend(n, size int) {
	for range n {
		f.state.Last.Index++
		data := bytes.Repeat(fmt.Appendf(nil, "entry %03d;", f.state.Last.Index), size/10)
		f.entries = append(f.entries, &raftpb.Entry{Index: new(f.state.Last.Index), Term: new(uint64(5)), Data: data})
	}
	f.state.Commit = f.state.Last.Index
	mustWrite(f.t, f.Store, storage.Append{State: f.state, Entries: f.entries[len(f.entries)-n:]})
}

// trimAppend returns a trim, which the caller must write.
func (f *repairFixture) trimAppend(index uint64) storage.Append {
	f.state.Start.Index = index
	return storage.Append{State: f.state}
}

func (f *repairFixture) reopen() {
	f.t.Helper()
	mustClose(f.t, f.Store)
	f.Store = mustOpenWith(f.t, f.options)
	checkNoSuspect(f.t, f.Store, "after reopening")
}

// locate returns the file and offset of a pack.
func (f *repairFixture) locate(p packRef) (path string, offset int64) {
	if p.isExtent() {
		return extentPath(f.options.Dir, p), int64(p.extent.Block) << 12
	}
	return files.ValueLogPath(f.options.Dir, p.value.File), p.value.Offset
}

// overwrite writes b at an offset from the start of a pack, and returns the previous bytes.
func (f *repairFixture) overwrite(p packRef, offset int, b []byte) (previous []byte) {
	path, start := f.locate(p)
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	f.must(err)
	defer file.Close()

	previous = make([]byte, len(b))
	_, readErr := file.ReadAt(previous, start+int64(offset))
	_, writeErr := file.WriteAt(b, start+int64(offset))
	f.must(errors.Join(readErr, writeErr))
	return previous
}

func (f *repairFixture) damageHeader(p packRef) { f.overwrite(p, 0, make([]byte, 20)) }

func (f *repairFixture) removeFile(p packRef) {
	path, _ := f.locate(p)
	f.must(os.Remove(path))
}

func (f *repairFixture) repair(first, last uint64, want int) {
	f.t.Helper()
	if got, err := f.Repair(1, f.entries[first:last+1]); got != want || err != nil {
		f.t.Fatalf("repair entries %d to %d = %d, %v; want %d", first, last, got, err, want)
	}
}

func (f *repairFixture) checkReadDamage(index, first, last uint64) error {
	f.t.Helper()
	_, err := f.Entries(1, index, 41, 1<<20)
	if d := storage.DamageOf(err); d == nil || d.First != first || d.Last != last {
		f.t.Fatalf("read from entry %d = %v, want damage of entries %d to %d", index, err, first, last)
	}
	return err
}

func (f *repairFixture) checkStartupDamage(want ...[2]uint64) {
	f.t.Helper()
	var got [][2]uint64
	for _, d := range f.StartupDamage() {
		got = append(got, [2]uint64{d.First, d.Last})
	}
	if !slices.Equal(got, want) {
		f.t.Fatalf("got startup damage %v, want %v", got, want)
	}
}

// checkHealthy checks the log and the space accounting, and that erasure leaves nothing else in the
// files. It then verifies the store offline and after a restart.
func (f *repairFixture) checkHealthy() {
	f.t.Helper()
	live := f.entries[f.state.Start.Index+1:]
	checkLog(f.t, f.Store, 1, live)
	f.must(checkNoLeaks(f.t, f.Store))
	checkErased(f.t, f.Store)
	f.checkTrimmedErased()

	mustClose(f.t, f.Store)
	offline, err := Inspect(f.options.Dir, nil)
	f.must(err)
	checkLog(f.t, offline, 1, live)
	mustClose(f.t, offline)

	f.reopen()
	checkLog(f.t, f.Store, 1, live)
	f.checkStartupDamage()
}

func (f *repairFixture) checkTrimmedErased() {
	f.t.Helper()
	values, _ := files.List(f.options.Dir, "*.vlog")
	extents, _ := files.List(filepath.Join(f.options.Dir, extentDirName), "*.ext")
	for _, path := range append(values[:len(values)-1], extents...) { // the active file is empty
		content, _ := os.ReadFile(path) // it may be deleted concurrently
		for _, e := range f.entries[11 : f.state.Start.Index+1] {
			if bytes.Contains(content, e.Data[:10]) {
				f.t.Errorf("%s contains trimmed entry %d", path, e.GetIndex())
			}
		}
	}
}

func TestRepairOfDamagedFile(t *testing.T) {
	longtest.Require(t)

	for _, c := range []struct {
		name        string
		damage      func(*repairFixture)
		first, last uint64 // of the first Damage
		entries     int    // in total
		foundOnOpen bool
	}{
		{
			name:   "entry",
			damage: func(f *repairFixture) { f.overwrite(f.packs[1], f.packs[1].bytes-1, []byte{0}) },
			first:  30, last: 30, entries: 1,
		},
		{
			name: "zeroed page with Badger's framing",
			damage: func(f *repairFixture) {
				framingBytes := max(f.packs[1].value.Offset-int64(f.packs[1].entry.From), 0)
				f.overwrite(f.packs[1], -int(framingBytes), make([]byte, 4096))
			},
			first: 21, last: 30, entries: 10,
		},
		{
			name: "misplaced pack",
			damage: func(f *repairFixture) {
				other := f.overwrite(f.packs[0], 0, make([]byte, f.packs[0].bytes))
				f.overwrite(f.packs[0], 0, other)
				f.overwrite(f.packs[1], 0, other)
			},
			first: 21, last: 30, entries: 10,
		},
		{
			name: "truncated file",
			damage: func(f *repairFixture) {
				path, offset := f.locate(f.packs[1])
				f.must(os.Truncate(path, offset+1000))
			},
			first: 21, last: 30, entries: 10, foundOnOpen: true,
		},
		{
			name:   "missing file",
			damage: func(f *repairFixture) { f.removeFile(f.packs[0]) },
			first:  11, last: 20, entries: 20, foundOnOpen: true,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			forEachPackKind(t, func(f *repairFixture) {
				mustClose(f.t, f.Store)
				c.damage(f)
				f.reopen()

				if c.foundOnOpen {
					f.checkStartupDamage([2]uint64{c.first, 30})
				}
				_ = f.checkReadDamage(11, c.first, c.last)

				f.repair(11, 40, c.entries)
				if slices.Contains(indexedPacks(f.t, f.Store, 1), f.packs[1]) {
					f.t.Error("the damaged pack is still indexed")
				}
				f.checkHealthy()
			})
		})
	}
}

func TestUnreadableSectorIsReadIOError(t *testing.T) {
	f := newRepairFixture(t, false)
	path, _ := f.locate(f.packs[1])
	f.must(os.Rename(path, path+".intact"))
	defer func() { f.must(os.Rename(path+".intact", path)) }()

	// The process has no memory at low addresses, so reads of them fail with EIO.
	f.must(os.Symlink("/proc/self/mem", path))
	if err := f.checkReadDamage(21, 21, 30); !storage.IsReadIOError(err) {
		t.Errorf("got %v, want EIO", err)
	}
}

func TestRepairOfPartlyUnreadablePack(t *testing.T) {
	f := newRepairFixture(t, false)
	path, offset := f.locate(f.packs[1])
	f.must(os.Truncate(path, offset+int64(f.packs[1].bytes)-12_000)) // within entry 29
	_ = f.checkReadDamage(11, 21, 30)

	f.repair(30, 30, 1)
	_ = f.checkReadDamage(11, 29, 29)
	f.repair(29, 29, 1)
	checkLog(t, f.Store, 1, f.entries[11:])
}

func TestOpenAfterCrashReportsCommittedDamageInNewestFile(t *testing.T) {
	f := newRepairFixture(t, false)
	f.extend(10, 1000)
	f.extend(10, 1000)
	mustClose(t, f.Store)
	corruptEntries(t, files.Newest(f.options.Dir, "*.vlog"), f.entries[42])
	markCrashed(t, f.options.Dir)

	f.reopen()
	f.checkStartupDamage([2]uint64{42, 42})
	f.repair(42, 42, 1)
	f.checkHealthy()
}

// Badger then reuses the numbers of the files, so damaged packs refer to the space of repaired
// ones.
func TestRepairAfterLossOfAllValueLogFiles(t *testing.T) {
	f := newRepairFixture(t, false)
	mustClose(t, f.Store)
	paths, _ := files.List(f.options.Dir, "*.vlog")
	for _, path := range paths {
		f.must(os.Remove(path))
	}
	f.reopen()
	f.checkStartupDamage([2]uint64{11, 40})

	for _, first := range []uint64{31, 11, 21} {
		f.repair(first, first+9, 10)
		f.must(eraseNow(t, f.Store))
		f.reopen()
	}
	f.checkHealthy()
}

// The damaged pack may be the only copy of its other entries.
func TestPartialRepairPreservesDamagedPack(t *testing.T) {
	forEachPackKind(t, func(f *repairFixture) {
		path, _ := f.locate(f.packs[0])
		mustClose(f.t, f.Store)
		f.must(os.Rename(path, path+".away"))
		f.reopen()

		f.repair(14, 25, 12)
		f.must(eraseNow(f.t, f.Store))
		f.reopen()
		f.checkStartupDamage([2]uint64{11, 13}, [2]uint64{26, 30})

		mustClose(f.t, f.Store)
		f.must(os.Rename(path+".away", path))
		f.reopen()
		f.checkHealthy()
	})
}

func TestTrimErasesPartlyRepairedPack(t *testing.T) {
	for _, start := range []uint64{15, 20} { // within the pack, and at its end
		forEachPackKind(t, func(f *repairFixture) {
			f.damageHeader(f.packs[0])
			f.repair(14, 20, 7)

			mustWrite(f.t, f.Store, f.trimAppend(12))
			if err := eraseNow(f.t, f.Store); err == nil {
				f.t.Error("erasure succeeded, although the only copy of entry 13 shares a pack with trimmed entries")
			}

			mustWrite(f.t, f.Store, f.trimAppend(start))
			f.checkHealthy()
		})
	}
}

// Each write is committed after Repair has read the damaged pack.
func TestRepairRacesWithWrite(t *testing.T) {
	for _, c := range []struct {
		name     string
		write    func(*repairFixture) storage.Append
		repaired int
		err      error
	}{
		{name: "trim", write: func(f *repairFixture) storage.Append { return f.trimAppend(25) }, repaired: 5},
		{name: "trim of the pack", write: func(f *repairFixture) storage.Append { return f.trimAppend(30) }},
		{
			name: "truncation",
			write: func(f *repairFixture) storage.Append {
				f.state.Last.Index, f.state.Commit = 27, 27
				f.entries = f.entries[:28]
				return storage.Append{State: f.state}
			},
			repaired: 7,
		},
		{
			name: "generation switch",
			write: func(f *repairFixture) storage.Append {
				f.state.Generation++
				return storage.Append{State: f.state, Entries: f.entries[11:]}
			},
		},
		{
			name:  "removal",
			write: func(f *repairFixture) storage.Append { return storage.Append{State: f.state, Remove: true} },
			err:   storage.ErrNotFound,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newRepairFixture(t, true)
			f.damageHeader(f.packs[1])

			copies := f.entries[21:31]
			pending := []storage.Append{c.write(f)}
			n, err := f.RepairUsing(1, copies, func() error {
				defer func() { pending = nil }()
				return f.Write(pending)
			})
			if n != c.repaired || !errors.Is(err, c.err) {
				t.Fatalf("Repair = %d, %v; want %d, %v", n, err, c.repaired, c.err)
			}

			if c.err == nil {
				f.checkHealthy()
			} else {
				f.must(checkNoLeaks(t, f.Store))
			}
		})
	}
}

// The job has read the pack before the damage, and is committed after the repair.
func TestRepairOvertakesMerge(t *testing.T) {
	forEachPackKind(t, func(f *repairFixture) {
		f.queueRewrite(1, span{indexRange: indexRange{from: 11, to: 31}})
		startJob(f.Store)
		<-f.maintenance.job.done

		f.damageHeader(f.packs[1])
		f.repair(21, 30, 10)

		f.checkHealthy()
		if n := countPacks(f.t, f.Store, 1); n != 2 {
			f.t.Errorf("got %d packs, want 2", n)
		}
	})
}

func TestRepairDoesNotWaitForIndexScan(t *testing.T) {
	f := newRepairFixture(t, true)
	f.damageHeader(f.packs[1])
	mustClose(t, f.Store)

	var finishScan func() map[storage.ReplicaID]error
	f.Store, finishScan = openAsLarge(t, f.options.Dir)
	f.repair(21, 30, 10)

	if corrupt := finishScan(); len(corrupt) > 0 {
		t.Errorf("the scan reports %v", corrupt)
	}
	f.checkHealthy()
}

func TestIndexScanReportsMissingFileAsDamage(t *testing.T) {
	f := newRepairFixture(t, true)
	mustClose(t, f.Store)
	f.removeFile(f.packs[0])

	var finishScan func() map[storage.ReplicaID]error
	f.Store, finishScan = openAsLarge(t, f.options.Dir)
	if corrupt := finishScan(); len(corrupt) > 0 {
		t.Errorf("the scan reports %v, want only damage", corrupt)
	}
	f.checkStartupDamage([2]uint64{11, 30})
}

// The pack of the newest extent file is repaired and merged. Badger then resurrects its key.
func TestResurrectedPackHidesNothing(t *testing.T) {
	f := newRepairFixture(t, true)
	lost := f.packs[2]
	f.removeFile(lost)
	f.repair(31, 40, 10)
	f.extend(1, 1000)
	f.queueRewrite(1, span{indexRange: indexRange{from: 31, to: 42}})
	reclaimAll(t, f.Store)

	f.reopen()
	f.extend(10, 8000)
	if extents := indexedExtents(t, f.Store, 1); extents[len(extents)-1].extent.File <= lost.extent.File {
		t.Errorf("a new extent is in %s, whose number was in use", extents[len(extents)-1].fileName())
	}

	mustClose(t, f.Store)
	updateRawDB(t, f.options.Dir, func(txn *badger.Txn) error {
		return errors.Join(txn.Set(lost.key(), encodeLocation(lost.extent)),
			txn.Set(replicaKey('H', 1), encodeRecord(f.records[1])))
	})

	f.reopen()
	f.checkStartupDamage()
	checkLog(t, f.Store, 1, f.entries[11:])
}

func TestRepairSpansSeveralTransactions(t *testing.T) {
	f := newRepairFixture(t, true)
	f.extend(20, 500_000)
	f.removeFile(indexedPacks(t, f.Store, 1)[3])
	before := f.DurableVersion()

	f.repair(11, 60, 20)

	if n := f.DurableVersion() - before; n != 2 {
		t.Errorf("the repair took %d transactions, want 2", n)
	}
	checkLog(t, f.Store, 1, f.entries[11:])
}

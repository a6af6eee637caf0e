package badger

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"github.com/dgraph-io/badger/v4"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/badger/internal/compat"
	"github.com/troupe-mq/troupe/storage/badger/internal/vlog"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

func sealValueLog(t *testing.T, s *Store) {
	compat.SealValueLog(s.db)
	mustWrite(t, s)
}

// freeAfter performs the reclamation that is due after a delay.
func freeAfter(t *testing.T, s *Store, delay time.Duration) {
	t.Helper()
	for _, d := range []time.Duration{0, delay} {
		if err := s.freeValueLog(t.Context(), time.Now().Add(d)); err != nil {
			t.Fatal(err)
		}
	}
}

func eraseNow(t *testing.T, s *Store) error {
	return s.Erase(t.Context(), time.Now(), func() error { return s.Write(nil) })
}

// checkErased runs an erasure pass, and checks that the sealed files then contain all referenced
// values and nothing else.
func checkErased(t *testing.T, s *Store) {
	t.Helper()
	reclaimAll(t, s)
	if err := eraseNow(t, s); err != nil {
		t.Fatal(err)
	}

	// Every referenced value is readable.
	live := make(map[uint32][]vlog.Range)
	_ = s.view(s.version, func(txn *badger.Txn) error {
		return scanKeys(txn, nil, nil, func(item *badger.Item) bool {
			if v := locateValue(item); v.File != 0 {
				live[v.File] = append(live[v.File], v.Range)
				e, err := files.ReadEntryAt(files.ValueLogPath(s.options.Dir, v.File), int64(v.From), int64(v.To))
				if !bytes.Equal(e.Key, item.Key()) {
					t.Errorf("the value of key %x is lost: found key %x and error %v", item.Key(), e.Key, err)
				}
			}
			return true
		})
	})

	// Apart from these values, the sealed files contain only zeros.
	paths, _ := files.List(s.options.Dir, "*.vlog")
	for _, path := range paths[:len(paths)-1] {
		b, _ := os.ReadFile(path) // an empty file may be deleted concurrently
		for _, r := range live[files.Number(path)] {
			clear(b[r.From:r.To])
		}
		if end := len(bytes.TrimRight(b, "\x00")); end > logHeaderBytes {
			t.Errorf("%s has dead data up to byte %d", path, end)
		}
	}
}

func TestRemovalFreesPartsOfFiles(t *testing.T) {
	for _, reopen := range []bool{false, true} {
		s := mustOpen(t, t.TempDir())
		kept := newLogGenerator(1, retainAll, 0)
		removed := newLogGenerator(2, retainAll, 256<<10)
		var want []*raftpb.Entry
		for range 4 {
			want = append(want, writeDistinct(t, s, kept, 1, 1<<20)...)
			mustWrite(t, s, removed.nextAppend(1))
		}
		sealValueLog(t, s)

		mustWrite(t, s, storage.Append{State: removed.state, Remove: true})
		reclaimAll(t, s)
		if reopen {
			mustClose(t, s)
			s = mustOpen(t, s.options.Dir)
		}

		polltest.Until(t, "the space is free", func() bool {
			freeAfter(t, s, time.Minute)
			return files.AllocatedBytes(files.ValueLogPath(s.options.Dir, 1)) < 4<<20+64<<10
		})
		checkLog(t, s, 1, want)
		mustClose(t, s)
	}
}

func TestRemovalFreesFewExtents(t *testing.T) {
	s := openWithExtents(t, t.TempDir())
	defer mustClose(t, s)
	kept := newLogGenerator(1, retainAll, 0)
	removed := newLogGenerator(2, retainAll, BulkBytes)
	mustWrite(t, s, removed.nextAppend(1))
	want := writeDistinct(t, s, kept, 10, BulkBytes)

	mustWrite(t, s, storage.Append{State: removed.state, Remove: true})
	reclaimAll(t, s)

	polltest.Until(t, "the extent is freed", func() bool { return s.Usage().Reclaimed >= BulkBytes })
	checkLog(t, s, 1, want)
}

// The file is replaced by a hole, so any attempt to read its entries would fail.
func TestDeadFileIsDeletedWithoutReading(t *testing.T) {
	s := mustOpen(t, t.TempDir())
	defer mustClose(t, s)
	s.reclaim.cancel() // the reclaimer must not see the truncated file

	l := newLogGenerator(1, 2, 10_000)
	path := valueLogFile(t, s.options.Dir)
	for range 10 {
		a := l.nextAppend(1)
		a.Checkpoint = &storage.Checkpoint{Position: a.State.Start, Conf: &raftpb.ConfState{}, Machine: l.data}
		mustWrite(t, s, a)
	}
	sealValueLog(t, s)

	length := files.ValueLogs(s.options.Dir)[1]
	freeAfter(t, s, 0)
	if err := errors.Join(os.Truncate(path, 0), os.Truncate(path, length)); err != nil {
		t.Fatal(err)
	}

	// Trim the last live entries of the file, and replace its checkpoint.
	mustWrite(t, s, l.nextAppend(2))
	reclaimAll(t, s)
	freeAfter(t, s, 0)

	if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("Stat of the dead file = %v, want ErrNotExist", err)
	}
	if kib := mappingKiB(t, path+" (deleted)", "Size"); kib > 0 {
		t.Errorf("%d KiB of the dead file are still mapped", kib)
	}
}

func TestUnreferencedValuesRemainWhileIndexIsIncomplete(t *testing.T) {
	dir := populatedDir(t)
	path := valueLogFile(t, dir)
	want, _ := os.ReadFile(path)
	updateRawDB(t, dir, func(txn *badger.Txn) error { return txn.Delete(packOf(2, 21, 31).key()) })

	// Erasure fails whether the index is scanned by Open or in the background.
	o := testOptions(t, dir)
	for _, o.inlineIndexKeys = range []int64{0, -1} {
		s := mustOpenWith(t, o)
		err := eraseNow(t, s)
		mustClose(t, s)
		if err == nil {
			t.Fatalf("inlineIndexKeys %d: erasure succeeded, want an error", o.inlineIndexKeys)
		}
		if got, _ := os.ReadFile(path); !bytes.Equal(got, want) {
			t.Fatalf("inlineIndexKeys %d: the value log %s", o.inlineIndexKeys, describeDifference(got, want))
		}
	}

	// Removing the suspect replica makes the index complete.
	s := mustOpen(t, dir)
	defer mustClose(t, s)
	mustWrite(t, s, storage.Append{State: storage.State{RaftGroup: 7, Replica: 2}, Remove: true})
	checkErased(t, s)
}

func TestUnreferencedValuesRemainIfIndexIsLost(t *testing.T) {
	dir := t.TempDir()
	mustClose(t, mustOpen(t, dir))
	path := files.ValueLogPath(dir, 1)
	if err := os.Rename(valueLogFile(t, populatedDir(t)), path); err != nil {
		t.Fatal(err)
	}

	s := mustOpen(t, dir)
	defer mustClose(t, s)
	freeAfter(t, s, time.Hour)
	if _, err := os.Stat(path); err != nil {
		t.Errorf("the unreferenced value log file must remain: %v", err)
	}
}

// The values of twelve files are read for relocation. One is corrupt, and one is then replaced.
func TestRelocationMovesOnlyIntactCurrentValues(t *testing.T) {
	s := mustOpen(t, t.TempDir())
	defer func() { mustClose(t, s) }()
	s.reclaim.cancel() // the test starts the relocation
	l := newLogGenerator(1, retainAll, 0)
	writeCheckpoint := func(bytes int) {
		c := &storage.Checkpoint{Position: l.state.Start, Conf: &raftpb.ConfState{}, Machine: make([]byte, bytes)}
		mustWrite(t, s, storage.Append{State: l.state, Checkpoint: c})
	}

	var want []*raftpb.Entry
	for range 12 {
		want = append(want, writeDistinct(t, s, l, 1, 10_000)...)
		writeCheckpoint(1000)
		sealValueLog(t, s)
	}
	corruptEntries(t, files.ValueLogPath(s.options.Dir, 1), want[0])

	// Replace the checkpoint after the job has read the values, but before it commits.
	freeAfter(t, s, time.Minute)
	startJob(s)
	<-s.maintenance.job.done
	writeCheckpoint(2000)
	reclaimAll(t, s)

	freeAfter(t, s, 0)
	lengths := files.ValueLogs(s.options.Dir)
	if len(lengths) != 2 {
		t.Errorf("got files %v, want 2: the corrupt file and the active file", lengths)
	}
	if lengths[1] == 0 {
		t.Errorf("got files %v, want the corrupt file 1 among them", lengths)
	}

	// The new checkpoint and the intact entries survive a restart.
	mustClose(t, s)
	s = mustOpen(t, s.options.Dir)
	checkpoint, err := s.Checkpoint(1)
	if err != nil {
		t.Fatalf("read the checkpoint: %v", err)
	}
	if got := len(checkpoint.Machine); got != 2000 {
		t.Errorf("the checkpoint has %d bytes, want the 2000 of the newest", got)
	}
	got := mustRead(t, s, 1, 12, 23, 1<<20)
	if len(got) != 11 {
		t.Fatalf("got %d relocated entries, want 11", len(got))
	}
	if !bytes.Equal(got[10].Data, want[11].Data) {
		t.Errorf("the last relocated entry %s", describeDifference(got[10].Data, want[11].Data))
	}
}

func TestMaintenancePreservesRandomHistory(t *testing.T) {
	o := extentOptions(t, t.TempDir())
	o.MergeDelay = time.Millisecond
	s := mustOpenWith(t, o)
	random := rand.New(rand.NewPCG(1, 2))
	defer func() { mustClose(t, s) }()
	var logs [4]*logGenerator
	var want [4][]*raftpb.Entry

	for step := range longtest.Size(200, 600) {
		i := random.IntN(len(logs))
		if logs[i] == nil {
			logs[i], want[i] = newLogGenerator(storage.ReplicaID(step+1), retainAll, 0), nil
		}
		l := logs[i]
		want[i] = append(want[i], writeDistinct(t, s, l, 3, 50<<random.IntN(10))...)

		switch op := random.IntN(100); {
		case op < 1: // remove the replica
			mustWrite(t, s, storage.Append{State: l.state, Remove: true})
			logs[i] = nil
		case op < 30: // truncations enlarge the replica record
			l.state.Last.Index--
			want[i] = want[i][:len(want[i])-1]
			mustWrite(t, s, storage.Append{State: l.state})
		case op < 40: // trim the log
			n := random.IntN(len(want[i])) / 4
			l.state.Start.Index += uint64(n)
			want[i] = want[i][n:]
			c := &storage.Checkpoint{Position: l.state.Start, Conf: &raftpb.ConfState{}, Machine: make([]byte, step)}
			mustWrite(t, s, storage.Append{State: l.state, Checkpoint: c})
		case op < 50: // free the value log
			sealValueLog(t, s)
			freeAfter(t, s, time.Duration(step)*time.Hour)
		}

		if step%200 == 199 {
			checkErased(t, s)
		} else if step%200 == 50 {
			mustClose(t, s)
			s = mustOpenWith(t, o)
		}
	}

	for i, l := range logs {
		if l != nil {
			checkLog(t, s, l.state.Replica, want[i])
		}
	}
}

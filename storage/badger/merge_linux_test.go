package badger

import (
	"sync"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
)

// openForMerging opens a store in which only runMergeRounds starts a round.
func openForMerging(t *testing.T, dir string) *Store {
	o := extentOptions(t, dir)
	o.MergeDelay = 24 * time.Hour
	s := mustOpenWith(t, o)
	s.maintenance.merges.lastRound = time.Now()
	return s
}

// runMergeRounds returns the bytes that n rounds write, and the keys that they visit.
func runMergeRounds(t *testing.T, s *Store, n int) (bytes int64, keys int) {
	for range n {
		reclaimAll(t, s)
		s.maintenance.merges.lastRound = time.Time{}
		for startJob(s) {
			j := s.maintenance.job
			<-j.done
			bytes, keys = bytes+j.bytes, keys+j.scannedKeys
			mustWrite(t, s)
		}
	}
	return bytes, keys
}

func writePacks(t *testing.T, s *Store, l *logGenerator, packs, size int) (entries []*raftpb.Entry) {
	for range packs {
		entries = append(entries, writeDistinct(t, s, l, 1, size)...)
	}
	return entries
}

func TestMergeCombinesOldSmallPacksOnce(t *testing.T) {
	for _, size := range []int{storage.MaxPackBytes / 32, storage.MaxPackBytes / 8} { // values and extents
		s, l := openForMerging(t, t.TempDir()), newLogGenerator(1, 1<<40, 0)
		want := writePacks(t, s, l, 3*storage.MaxPackBytes/size+2, size)
		writePacks(t, s, newLogGenerator(2, 1<<40, 0), 10, smallPackBytes)
		if bytes, _ := runMergeRounds(t, s, 1); bytes != 0 {
			t.Errorf("merged %d bytes of new entries", bytes)
		}
		mustClose(t, s)
		s = openForMerging(t, s.options.Dir)
		if bytes, _ := runMergeRounds(t, s, 2); bytes > 3<<20 || countPacks(t, s, 1) != 5 || countPacks(t, s, 2) != 10 {
			t.Errorf("wrote %d bytes, leaving %d and %d packs, want 5 and 10", bytes, countPacks(t, s, 1), countPacks(t, s, 2))
		}
		want = append(want, writePacks(t, s, l, 1, size)...)
		if bytes, keys := runMergeRounds(t, s, 5); bytes != 0 || keys != 3 {
			t.Errorf("later rounds wrote %d bytes and visited %d keys, want 0 and 3", bytes, keys)
		}
		checkErased(t, s)
		mustClose(t, s)
		s = openForMerging(t, s.options.Dir)
		if bytes, _ := runMergeRounds(t, s, 2); bytes != 0 {
			t.Errorf("merged %d bytes again after a restart", bytes)
		}
		checkLog(t, s, 1, want)
		mustClose(t, s)
	}
}

func TestMergeContinuesAfterTruncation(t *testing.T) {
	s, l := openForMerging(t, t.TempDir()), newLogGenerator(1, 1<<40, 0)
	defer mustClose(t, s)
	want := append(writePacks(t, s, l, 3, 10_000), writeDistinct(t, s, l, 3, 10_000)[0])
	l.state.Last.Index -= 2
	want = append(want, writePacks(t, s, l, 11, 100_000)...)
	runMergeRounds(t, s, 2)
	if n := countPacks(t, s, 1); n != 3 {
		t.Errorf("got %d packs, want one per epoch and the last", n)
	}
	checkLog(t, s, 1, want)
}

// The log gains and loses 100 entries per round, and then becomes idle.
func TestMergeSkipsEntriesThatExpireSoon(t *testing.T) {
	for retainedRounds, want := range map[uint64]uint64{expiryRounds: 0, 2*expiryRounds + 2: 100} {
		c, log := mergeCursor{}, indexRange{to: 100 * retainedRounds}
		merged := make(map[uint64]bool)
		for round := range 8 * expiryRounds {
			active := round < 5*expiryRounds
			if active {
				log.from, log.to = log.from+100, log.to+100
			}
			c.startRound(log)
			due := c.takeDue()
			if active && round > expiryRounds && due.count() != want {
				t.Fatalf("retention %d, round %d: merged %d entries, want %d", retainedRounds, round, due.count(), want)
			}
			for i := due.from; i < due.to; i++ {
				merged[i], c.next = true, due.to
			}
		}
		for i := log.from; i < log.to; i++ {
			if !merged[i] {
				t.Fatalf("retention %d: entry %d was neither trimmed nor merged", retainedRounds, i)
			}
		}
	}
}

// One job commits per transaction, so it must merge more than a transaction adds. A much larger job
// would delay the writes, however much was appended before the round.
func TestMergeJobGrowsWithTransactions(t *testing.T) {
	const entryBytes = 60_000 // 16 entries fill a pack
	for name, c := range map[string]struct {
		busyLogs  int
		overdue   bool
		wantPacks int
	}{
		"idle":       {0, false, 1},
		"light load": {30, false, 3},
		"heavy load": {150, false, 15},
		"overdue":    {0, true, 9},
	} {
		t.Run(name, func(t *testing.T) {
			s := openForMerging(t, t.TempDir())
			defer mustClose(t, s)
			logs := make([]*logGenerator, 150)
			for i := range logs {
				logs[i] = newLogGenerator(storage.ReplicaID(i+1), 1<<40, entryBytes)
			}
			for range 18 {
				appendToEach(t, s, logs[:16])
			}
			runMergeRounds(t, s, 1)

			m := &s.maintenance
			m.merges.lastRound = time.Time{}
			s.scheduleMerges()
			m.merges.overdue = c.overdue
			appendToEach(t, s, logs[:c.busyLogs])

			<-m.job.done
			if got := len(m.job.rewritten); got != c.wantPacks {
				t.Errorf("the first job of the round formed %d packs, want %d", got, c.wantPacks)
			}
		})
	}
}

// appendToEach adds one entry to each log in one transaction.
func appendToEach(t *testing.T, s *Store, logs []*logGenerator) {
	var appends []storage.Append
	for _, l := range logs {
		appends = append(appends, l.nextAppend(1))
	}
	mustWrite(t, s, appends...)
}

// startJob starts a maintenance job if one is due, and reports whether a job exists.
func startJob(s *Store) bool {
	s.writer.Lock()
	defer s.writer.Unlock()
	s.startMaintenance()
	return s.maintenance.job != nil
}

// The packs are merged and freed after the read has located them.
func TestMergeDuringReadIsRetried(t *testing.T) {
	for _, packs := range []int{10, 11} { // the file is deleted, or gets a hole
		o := testOptions(t, t.TempDir())
		o.MergeDelay = 24 * time.Hour
		s, l := mustOpenWith(t, o), newLogGenerator(1, 1<<40, 0)
		want := writePacks(t, s, l, packs, 100_000)
		sealValueLog(t, s)
		writePacks(t, s, l, 1, 100_000)
		merge := sync.OnceFunc(func() {
			runMergeRounds(t, s, 2)
			freeAfter(t, s, time.Minute)
		})
		alloc := func(bytes int) []byte {
			merge()
			return make([]byte, bytes)
		}
		got, err := s.ReadEntries(1, 11, 12, 1<<20, storage.ReadOptions{Alloc: alloc})
		if len(got) != 1 || !allHaveData(got, want[0].Data) || s.Usage().Reclaimed == 0 {
			t.Errorf("got %d entries and usage %+v, want the first entry and reclaimed space: %v", len(got), s.Usage(), err)
		}
		mustClose(t, s)
	}
}

func TestOverdueMergeContinuesWithMissedRounds(t *testing.T) {
	const size = storage.MaxPackBytes / 32
	s, l := openForMerging(t, t.TempDir()), newLogGenerator(1, 1<<40, 0)
	defer mustClose(t, s)
	want := writePacks(t, s, l, 33, size)
	runMergeRounds(t, s, 1)
	want = append(want, writePacks(t, s, l, 32, size)...)
	m := &s.maintenance.merges
	for _, overdue := range []bool{false, true} { // no job runs between these rounds
		m.lastRound = time.Time{}
		s.scheduleMerges()
		if m.overdue != overdue {
			t.Errorf("overdue is %t, want %t", m.overdue, overdue)
		}
	}
	reclaimAll(t, s)
	if n := countPacks(t, s, 1); n != 3 {
		t.Errorf("got %d packs without another round, want two merged packs and the last", n)
	}
	runMergeRounds(t, s, 1)
	if m.overdue {
		t.Error("merging is overdue after it has caught up")
	}
	checkLog(t, s, 1, want)
}

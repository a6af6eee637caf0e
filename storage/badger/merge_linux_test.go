package badger

import (
	"fmt"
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
		s := openForMerging(t, t.TempDir())
		l := newLogGenerator(1, retainAll, 0)
		want := writePacks(t, s, l, 3*storage.MaxPackBytes/size+2, size)
		writePacks(t, s, newLogGenerator(2, retainAll, 0), 10, smallPackBytes)

		// New entries are not merged.
		if bytes, _ := runMergeRounds(t, s, 1); bytes != 0 {
			t.Errorf("size %d: merged %d bytes of new entries, want 0", size, bytes)
		}

		// Once they are old, replica 1's small packs are merged, but not replica 2's large ones.
		mustClose(t, s)
		s = openForMerging(t, s.options.Dir)
		bytes, _ := runMergeRounds(t, s, 2)
		if bytes > 3<<20 {
			t.Errorf("size %d: merged %d bytes, want at most 3 MiB", size, bytes)
		}
		if got := countPacks(t, s, 1); got != 5 {
			t.Errorf("size %d: the log of small packs has %d packs, want 5", size, got)
		}
		if got := countPacks(t, s, 2); got != 10 {
			t.Errorf("size %d: the log of large packs has %d packs, want 10", size, got)
		}

		// Later rounds visit only the unmerged tail.
		want = append(want, writePacks(t, s, l, 1, size)...)
		bytes, keys := runMergeRounds(t, s, 5)
		if bytes != 0 {
			t.Errorf("size %d: later rounds merged %d bytes, want 0", size, bytes)
		}
		if keys != 3 {
			t.Errorf("size %d: later rounds visited %d keys, want 3", size, keys)
		}
		checkErased(t, s)

		// A restart does not repeat the merge.
		mustClose(t, s)
		s = openForMerging(t, s.options.Dir)
		if bytes, _ := runMergeRounds(t, s, 2); bytes != 0 {
			t.Errorf("size %d: merged %d bytes after a restart, want 0", size, bytes)
		}
		checkLog(t, s, 1, want)
		mustClose(t, s)
	}
}

func TestMergeContinuesAfterTruncation(t *testing.T) {
	s := openForMerging(t, t.TempDir())
	l := newLogGenerator(1, retainAll, 0)
	defer mustClose(t, s)
	want := writePacks(t, s, l, 3, 10_000)
	want = append(want, writeDistinct(t, s, l, 3, 10_000)[0])
	l.state.Last.Index -= 2
	want = append(want, writePacks(t, s, l, 11, 100_000)...)

	runMergeRounds(t, s, 2)

	if n := countPacks(t, s, 1); n != 3 {
		t.Errorf("got %d packs, want 3: one per epoch and the last", n)
	}
	checkLog(t, s, 1, want)
}

// The log gains and loses 100 entries per round, and then becomes idle.
func TestMergeSkipsEntriesThatExpireSoon(t *testing.T) {
	for retainedRounds, want := range map[uint64]uint64{expiryRounds: 0, 2*expiryRounds + 2: 100} {
		cursor := mergeCursor{}
		log := indexRange{to: 100 * retainedRounds}
		merged := make(map[uint64]bool)
		for round := range 8 * expiryRounds {
			active := round < 5*expiryRounds
			if active {
				log.from, log.to = log.from+100, log.to+100
			}

			cursor.startRound(log)
			due := cursor.takeDue()
			if active && round > expiryRounds && due.count() != want {
				t.Fatalf("retention %d, round %d: merged %d entries, want %d",
					retainedRounds, round, due.count(), want)
			}

			for i := due.from; i < due.to; i++ {
				merged[i] = true
				cursor.next = due.to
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
		"idle":       {busyLogs: 0, wantPacks: 1},
		"light load": {busyLogs: 30, wantPacks: 3},
		"heavy load": {busyLogs: 150, wantPacks: 15},
		"overdue":    {overdue: true, wantPacks: 9},
	} {
		t.Run(name, func(t *testing.T) {
			s := openForMerging(t, t.TempDir())
			defer mustClose(t, s)
			logs := make([]*logGenerator, 150)
			for i := range logs {
				logs[i] = newLogGenerator(storage.ReplicaID(i+1), retainAll, entryBytes)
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
		s := mustOpenWith(t, o)
		l := newLogGenerator(1, retainAll, 0)
		want := writePacks(t, s, l, packs, 100_000)
		sealValueLog(t, s)
		writePacks(t, s, l, 1, 100_000)

		// The read allocates its buffer between locating the pack and reading it.
		merge := sync.OnceFunc(func() {
			runMergeRounds(t, s, 2)
			freeAfter(t, s, time.Minute)
		})
		alloc := func(bytes int) []byte {
			merge()
			return make([]byte, bytes)
		}

		got, err := s.ReadEntries(1, 11, 12, 1<<20, storage.ReadOptions{Alloc: alloc})
		if err != nil {
			t.Fatalf("%d packs: read during the merge: %v", packs, err)
		}

		checkEntries(t, fmt.Sprint(packs, " packs"), got, 1, want[0].Data)
		if usage := s.Usage(); usage.Reclaimed == 0 {
			t.Errorf("%d packs: got usage %+v, want reclaimed space", packs, usage)
		}
		mustClose(t, s)
	}
}

func TestOverdueMergeContinuesWithMissedRounds(t *testing.T) {
	const size = storage.MaxPackBytes / 32
	s := openForMerging(t, t.TempDir())
	l := newLogGenerator(1, retainAll, 0)
	defer mustClose(t, s)

	want := writePacks(t, s, l, 33, size)
	runMergeRounds(t, s, 1)
	want = append(want, writePacks(t, s, l, 32, size)...)

	// A round that starts before the previous one has finished makes merging overdue.
	m := &s.maintenance.merges
	for _, overdue := range []bool{false, true} { // no job runs between these rounds
		m.lastRound = time.Time{}
		s.scheduleMerges()
		if m.overdue != overdue {
			t.Errorf("overdue is %t, want %t", m.overdue, overdue)
		}
	}

	// The work of both rounds completes without a further round.
	reclaimAll(t, s)
	if n := countPacks(t, s, 1); n != 3 {
		t.Errorf("got %d packs without another round, want 3: two merged packs and the last", n)
	}

	runMergeRounds(t, s, 1)
	if m.overdue {
		t.Error("merging is overdue after it has caught up")
	}
	checkLog(t, s, 1, want)
}

package badger

import (
	"math"
	"math/rand/v2"
	"time"

	"github.com/dgraph-io/badger/v4"

	"github.com/troupe-mq/troupe/storage"
)

// Old small packs are merged into full packs, which bounds the size of the index and the I/Os of a
// cold read (ADR 8). A round starts every Options.MergeDelay, and covers the entries that existed in
// the previous round.
const (
	defaultMergeDelay = time.Minute
	// smallPackBytes is the average size below which merging is worth a second write.
	smallPackBytes = 128 << 10
	// The store does not know the retention. It assumes that a log will soon lose as many entries as it
	// has lost in the last expiryRounds to 2*expiryRounds, and does not merge those.
	expiryRounds = 15
	// mergePacePercent is the rate of merging relative to the appends of small packs. Under a steady
	// load, a round thus lasts for at most two thirds of its interval.
	mergePacePercent = 150
	// maxJobScannedKeys limits the search of one job. The first round after Open visits all packs.
	maxJobScannedKeys = 64 << 10
	// maxMergeStall limits the delay of one transaction, so that a slow read cannot stop the writes.
	maxMergeStall = time.Second
)

// mergeState is owned by the writer.
type mergeState struct {
	cursors   map[storage.ReplicaID]*mergeCursor
	lastRound time.Time
	overdue   bool // an earlier round was unfinished when the last round started
}

// newMergeState schedules the first round at a random time within one interval. Nodes that start
// together would otherwise merge together, and slow down a majority of each Raft group.
func newMergeState(interval time.Duration) mergeState {
	return mergeState{lastRound: time.Now().Add(-rand.N(interval))}
}

func (m *maintenanceState) countAppendedPack(bytes int64) {
	m.appendedBytes += bytes
	if bytes < smallPackBytes {
		m.smallBytes += bytes
	}
}

// mergeByteLimit returns the bytes after which the next job stops merging. A job can always form
// one pack. The limit spreads a round over many transactions, because a job holds its packs in
// memory, and writes to the WAL share the disk with its commit.
func (m *maintenanceState) mergeByteLimit() int64 {
	if m.merges.overdue {
		return math.MaxInt64 // jobByteLimit still applies
	}
	return m.smallBytes * mergePacePercent / 100
}

// stallForMerging waits for the running job if merging is overdue and new small packs could outgrow
// the job. On a saturated store, the next transaction starts before the job ends, so the backlog
// would grow without limit. Writes to the WAL continue until the other write buffer is full.
func (m *maintenanceState) stallForMerging() {
	if m.job == nil || !m.merges.overdue || m.smallBytes < baseJobBytes {
		return
	}

	select {
	case <-m.job.done:
	case <-time.After(maxMergeStall):
	}
}

// mergeCursor is the progress of merging in one generation of a log. The positions are entry indexes.
type mergeCursor struct {
	generation uint32
	rounds     int
	starts     [2]uint64  // log start at the last two multiples of expiryRounds, oldest first
	end        uint64     // log end in the previous round
	due        indexRange // entries that were old enough in the latest round

	next    uint64 // the earlier entries are merged or skipped
	skipped uint64 // end of the entries that were skipped because they should expire
	checked uint64 // end of the last task's entries
	busy    bool   // a task is unfinished
}

// startRound determines the entries of log that are due.
func (c *mergeCursor) startRound(log indexRange) {
	c.rounds++
	if c.rounds%expiryRounds == 0 {
		c.starts = [2]uint64{c.starts[1], log.from}
	}

	expiring := log.from - min(c.starts[0], log.from) // see expiryRounds
	c.due = indexRange{generation: log.generation, from: log.from + expiring, to: min(c.end, log.to)}
	c.end = log.to
}

// takeDue returns the due entries that no task has covered. It returns none while a task is
// unfinished.
func (c *mergeCursor) takeDue() indexRange {
	due := c.due
	if c.busy || due.count() == 0 {
		return indexRange{}
	}

	if due.from < c.skipped { // the entries did not expire as predicted
		c.next = 0
		c.checked = 0
	}
	if due.to == c.checked {
		return indexRange{}
	}

	if due.from >= c.next {
		c.skipped = due.from
	}
	due.from = max(due.from, c.next)
	c.checked = due.to
	return due
}

// scheduleMerges starts a round if one is due.
func (s *Store) scheduleMerges() {
	m := &s.maintenance.merges
	if time.Since(m.lastRound) < s.options.MergeDelay {
		return
	}

	previous := m.cursors
	m.cursors = make(map[storage.ReplicaID]*mergeCursor, len(s.records))
	m.lastRound = time.Now()
	m.overdue = false

	for r, h := range s.records {
		log := h.logRange(h.State.Generation)
		c := previous[r]
		if c == nil || c.generation != log.generation {
			c = &mergeCursor{generation: log.generation, starts: [2]uint64{log.from, log.from}}
		}

		m.cursors[r] = c
		m.overdue = m.overdue || c.busy
		c.startRound(log)
		s.queueMerge(r, c)
	}
}

func (s *Store) queueMerge(r storage.ReplicaID, c *mergeCursor) {
	due := c.takeDue()
	if due.count() > 1 {
		c.busy = true
		s.maintenance.queued.optional = append(s.maintenance.queued.optional, s.mergeTask(r, c, due))
	}
}

// mergeTask returns a task that forms at most one pack, and then yields to the other logs. The small
// packs thus die in about the order of their writes, so that whole files can be deleted.
func (s *Store) mergeTask(r storage.ReplicaID, c *mergeCursor, due indexRange) task {
	return func(j *maintenanceJob) bool {
		if j.mergedBytes > j.maxMergedBytes {
			return false
		}

		group, complete := s.findMergeGroup(j, r, due)
		if !complete {
			j.onCommit = append(j.onCommit, func() {
				c.next = max(due.from, group.from)
				c.busy = false
				s.queueMerge(r, c) // for the rounds that started during this task
			})
			return true
		}

		if group.isWorthMerging() {
			if len(j.obsolete)+group.packs > maxJobDeletions {
				return false
			}
			s.rewriteOrWarn(j, r, group.span)
			j.mergedBytes += int64(group.dataBytes)
		}

		due.from = group.to
		j.tasks.optional = append(j.tasks.optional, s.mergeTask(r, c, due))
		return true
	}
}

// mergeGroup describes consecutive packs that fit in one pack.
type mergeGroup struct {
	span
	packs     int
	dataBytes uint64
}

func (g mergeGroup) isWorthMerging() bool {
	return g.packs > 1 && g.dataBytes < uint64(g.packs)*smallPackBytes
}

// add extends g with p, and reports whether it fits.
func (g *mergeGroup) add(p packRef) bool {
	bytes := g.dataBytes + p.dataBytes(p.indexRange)
	fits := bytes <= storage.MaxPackBytes && p.to-g.from <= storage.MaxPackEntries
	if g.packs == 0 {
		g.span = p.span
	} else if p.from != g.to || !fits {
		return false
	}

	g.to = p.to
	g.dataBytes = bytes
	g.packs++
	return true
}

// findMergeGroup skips the groups in due that need no merge, up to the end of a span or the limit of
// the job, and returns the last group that it visited. complete is false if that group can still grow,
// or if no entries remain.
func (s *Store) findMergeGroup(j *maintenanceJob, r storage.ReplicaID, due indexRange) (g mergeGroup, complete bool) {
	// The read fails only if the replica is removed or suspect, or after a fatal write error.
	_ = s.readReplica(r, func(txn *badger.Txn, h replicaRecord) error {
		due = due.intersect(h.logRange(due.generation))
		live, ok := h.spanAt(due.generation, due.from)
		if !ok {
			return nil
		}

		seek := seekKey(r, live, due.from)
		return scanKeys(txn, seek[:epochPrefixBytes], seek, func(item *badger.Item) bool {
			j.scannedKeys++
			p, err := decodePackRef(item)
			if err != nil || p.from >= min(due.to, live.to) {
				return false
			}

			added := g.add(p)
			if !added {
				complete = g.isWorthMerging() || j.isFull()
				if complete {
					return false
				}
				g = mergeGroup{}
				g.add(p)
			}

			g.to = min(g.to, live.to)
			complete = g.to == live.to && live.to < due.to
			return !complete
		})
	})
	return g, complete
}

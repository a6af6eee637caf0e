package combined

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/e2e/sim/world"
)

const (
	never   = world.Instant(math.MaxInt64)
	forever = time.Duration(math.MaxInt64)
)

// attempt is a request. It cannot take effect before sentAt, and has taken effect at ackedAt.
// Either can be never.
type attempt struct{ sentAt, ackedAt world.Instant }

// record is a record that a producer sent once.
type record struct {
	attempt
	id        int
	key       int
	tombstone bool
	offset    int64    // noOffset until it is acknowledged or read
	commit    *attempt // of its transaction; nil if there is none
	schema    *schema  // nil if the value has no schema ID
}

// visibility returns the request that makes the record visible to consumers.
func (r *record) visibility() attempt {
	if r.commit != nil {
		return *r.commit
	}
	return r.attempt
}

// group is a consumer group or share group.
type group struct {
	name    string
	share   bool
	deleted bool // a deletion was requested
}

// offsetCommit is an attempt to advance a group.
type offsetCommit struct {
	attempt
	group  *group
	offset int64
}

// topic is the model of a writable topic. Names are not reused within a cluster.
type topic struct {
	name    string
	cluster *cluster
	logs    []*log
	schemas []*schema // new records use the last
	removals
	replicas int
	secret   bool // the intruder was denied before the first write
	deleted  bool // a deletion was requested

	// retention is a lower bound of the topic's retention.ms override, or 0 if it has none.
	retention time.Duration
	promoted  bool // the standby has promoted its mirror of this topic

	trimmedAt  world.Instant // time of the latest DeleteRecords
	backedUpAt world.Instant // start of the latest requested backup that contains the topic, or 0
	backupID   string        // owner ID of that backup
}

// removals describes the records that a topic's settings have ever allowed to be removed. Copies of
// the topic inherit it.
type removals struct {
	minRetention     time.Duration
	inheritsDefaults bool          // the cluster's default retention applies or has applied
	keyed            bool          // cleanup.policy is compact
	compacts         bool          // segments are small enough to be closed and compacted
	purgedAt         world.Instant // the remote records that were sent before this time may be deleted
}

// log is the model of a partition.
type log struct {
	source.Key
	topic   *topic
	records []*record // sorted by ID
	commits []*offsetCommit
	end     int64 // follows the highest acknowledged offset
	// trimRequested and trimmed are the highest offsets of all and of acknowledged DeleteRecords.
	trimRequested, trimmed int64
}

// contents is the result of reading a partition with the isolation level read_committed.
type contents struct {
	start, end int64 // log start offset and last stable offset
	records    []*record
}

func (c contents) String() string {
	var offsets []int64
	for _, r := range c.records {
		offsets = append(offsets, r.offset)
	}
	return fmt.Sprintf("the log [%d, %d) with records at %.200s", c.start, c.end, fmt.Sprint(offsets))
}

func (c contents) has(r *record) bool {
	_, found := slices.BinarySearchFunc(c.records, r.offset, func(r *record, offset int64) int {
		return int(r.offset - offset)
	})
	return found
}

// withoutTrailingMarkers returns c up to its last record. A restore appends abort markers at
// offsets that have other records in the original.
func (c contents) withoutTrailingMarkers() contents {
	c.end = c.start
	if len(c.records) > 0 {
		c.end = c.records[len(c.records)-1].offset + 1
	}
	return c
}

// expectation describes the part of a log's history that a read must return. Any read must also be
// a prefix of that history, apart from the permitted removals.
type expectation struct {
	// completeAt requires the records that were visible at this time, even above the end of the
	// read.
	completeAt world.Instant
	// cutoff prohibits records that cannot have been visible at this time.
	cutoff world.Instant
	// abortsOpen allows the absence of transactions that were open when the log was copied.
	abortsOpen bool
	// missesTombstones allows deleted keys in a copy that is reported as unverified or diverged.
	missesTombstones bool
}

// locate records the offset of a record, which must never change or be shared.
func (l *log) locate(r *record, offset int64) error {
	if r.offset == offset {
		return nil
	}
	if r.offset != noOffset {
		return fmt.Errorf("record %d has the offsets %d and %d", r.id, r.offset, offset)
	}
	if i := slices.IndexFunc(l.records, func(other *record) bool { return other.offset == offset }); i >= 0 {
		return fmt.Errorf("records %d and %d both have offset %d", l.records[i].id, r.id, offset)
	}

	r.offset = offset
	return nil
}

// find returns the position of a record in l.records.
func (l *log) find(id int) (position int, found bool) {
	return slices.BinarySearchFunc(l.records, id, func(r *record, id int) int { return r.id - id })
}

// observe returns the record that a consumer received.
func (l *log) observe(id int, offset int64) (*record, error) {
	i, found := l.find(id)
	if !found {
		return nil, fmt.Errorf("record %d at offset %d is not in the history of this partition", id, offset)
	}
	return l.records[i], l.locate(l.records[i], offset)
}

// check returns an error unless an application may observe c. Retention applies as of the time now.
func (l *log) check(c contents, e expectation, now world.Instant) error {
	for _, r := range c.records {
		switch sentAt := r.visibility().sentAt; {
		case sentAt == never:
			return fmt.Errorf("offset %d is visible, but its transaction did not commit", r.offset)
		case sentAt > e.cutoff:
			return fmt.Errorf("offset %d was written %s too late", r.offset, time.Duration(sentAt-e.cutoff))
		}
	}

	for _, r := range l.records {
		if r.offset == noOffset || c.has(r) || !e.requires(r, c) {
			continue
		}
		isReportedLoss := e.missesTombstones && l.topic.compacts && r.tombstone
		if !l.mayLack(c, r, e.cutoff, now) && !isReportedLoss {
			return fmt.Errorf("offset %d is missing from %s", r.offset, c)
		}
	}
	return nil
}

func (e expectation) requires(r *record, c contents) bool {
	switch {
	case r.visibility().ackedAt < e.completeAt:
		return true
	case r.offset >= c.end:
		return false
	case r.commit == nil:
		return true
	}
	return r.commit.ackedAt != never && !e.abortsOpen
}

// mayLack reports whether a trim, retention or compaction explains the absence of r. Only
// compaction may leave a gap, because consumers skip it without an error.
func (l *log) mayLack(c contents, r *record, cutoff, now world.Instant) bool {
	t := l.topic
	mayBeRemoved := r.offset < l.trimRequested || r.sentAt < t.purgedAt || r.isOlder(t.minRetention, now)
	if r.offset < c.start && mayBeRemoved {
		return true
	}
	return l.mayCompact(c, r, cutoff)
}

func (r *record) isOlder(age time.Duration, now world.Instant) bool {
	return time.Duration(now-r.sentAt)+time.Millisecond >= age
}

// mayCompact reports whether r is superseded by the time cutoff, or is a tombstone whose key has no
// earlier value in c.
func (l *log) mayCompact(c contents, r *record, cutoff world.Instant) bool {
	if !l.topic.compacts {
		return false
	}

	supersedes := func(other *record) bool {
		return other.key == r.key && other.visibility().sentAt < cutoff &&
			(other.offset > r.offset || other.offset == noOffset)
	}
	revived := func(other *record) bool { return other.key == r.key && other.offset < r.offset && !other.tombstone }
	// The records that were sent after r are the most likely to supersede it.
	i, _ := l.find(r.id)
	if slices.ContainsFunc(l.records[i:], supersedes) {
		return true
	}
	if r.tombstone && !slices.ContainsFunc(c.records, revived) {
		return true
	}
	return slices.ContainsFunc(l.records[:i], supersedes)
}

// checkAtomic returns an error if the partitions contain only a part of a transaction.
func checkAtomic(read map[*log]contents, logs []*log, now world.Instant) error {
	visible := make(map[*attempt]bool)
	for _, l := range logs {
		for _, r := range read[l].records {
			visible[r.commit] = r.commit != nil
		}
	}

	for _, l := range logs {
		for _, r := range l.records {
			if c := read[l]; visible[r.commit] && !c.has(r) && !l.mayLack(c, r, never, now) {
				return fmt.Errorf("%s lacks offset %d, but other records of its transaction are visible", l, r.offset)
			}
		}
	}
	return nil
}

// offsetRange returns the bounds of a group's offset in a copy of the log.
func (l *log) offsetRange(g *group, e expectation) (lowest, highest int64) {
	lowest, highest = noOffset, noOffset
	for _, c := range l.commits {
		if c.group == g && c.ackedAt < e.completeAt && !g.deleted {
			lowest = max(lowest, c.offset)
		}
		if c.group == g && c.sentAt <= e.cutoff {
			highest = max(highest, c.offset)
		}
	}
	return lowest, highest
}

// groups returns the groups that have tried to commit an offset.
func (l *log) groups() (all []*group) {
	for _, c := range l.commits {
		if !slices.Contains(all, c.group) {
			all = append(all, c.group)
		}
	}
	return all
}

// fork returns the model of a restored or promoted copy of t, whose history begins with the records
// that were read from it. Groups do not use it.
func (t *topic) fork(to *cluster, name string, read map[*log]contents) *topic {
	f := &topic{name: name, cluster: to, removals: t.removals}
	for _, l := range t.logs {
		records := slices.SortedFunc(slices.Values(read[l].records), func(a, b *record) int { return a.id - b.id })
		f.logs = append(f.logs, &log{Key: source.Key{Topic: name, Index: l.Index}, topic: f, records: records})
	}
	return f
}

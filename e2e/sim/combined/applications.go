package combined

import (
	"encoding/binary"
	"fmt"
	"strconv"
	"time"

	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/recordcodec"
)

const (
	keyCount         = 6
	largeRecordBytes = 24 << 10
)

// update is the key of a record to write, and whether the record deletes that key.
type update struct {
	key       int
	tombstone bool
}

// write sends one batch of random records without retries, and reports whether it was acknowledged.
func (s *scenario) write(p *producer, l *log, commit *attempt) bool {
	return s.writeBatch(p, l, commit, 1+s.RandIntN(2), func() update {
		return update{key: s.RandIntN(keyCount), tombstone: l.topic.keyed && s.OneIn(3)}
	})
}

// writeBatch is like write, but calls next for each of the count records.
func (s *scenario) writeBatch(p *producer, l *log, commit *attempt, count int, next func() update) bool {
	records := make([]*record, count)
	encoded := make([]batch.Record, count)
	for i := range records {
		records[i], encoded[i] = s.newRecord(l, commit, next())
	}

	b := batch.Build(encoded)
	b.SetProducer(p.id, p.epoch, p.sequences[l])
	b.SetTransaction(commit != nil, false)
	b.SetCRC()
	p.sequences[l] += int32(len(records))

	base, err := l.topic.cluster.produce(l.Key, p.txnID, b)
	s.tracef("write record %d to %s on %s: offset %d, %v", records[0].id, l, l.topic.cluster.Name, base, err)
	if err != nil {
		return false
	}

	for i, r := range records {
		if err := l.locate(r, base+int64(i)); err != nil {
			s.ReportViolation(world.NoDataLoss, "%s on %s acknowledged a write: %v", l, l.topic.cluster.Name, err)
		}
		r.ackedAt = s.Now
		l.end = max(l.end, r.offset+1)
		s.outcomes[Acknowledged]++
	}
	return true
}

func (s *scenario) newRecord(l *log, commit *attempt, u update) (*record, batch.Record) {
	r := &record{
		attempt: attempt{sentAt: s.Now, ackedAt: never}, id: s.nextID(), key: u.key, offset: noOffset,
		tombstone: u.tombstone, commit: commit,
	}
	l.records = append(l.records, r)

	encoded := batch.Record{
		Timestamp: s.Now.Time().UnixMilli(), Key: binary.AppendUvarint(nil, uint64(r.key)),
		Headers: []batch.Header{{Key: "id", Value: []byte(strconv.Itoa(r.id))}},
	}

	switch {
	case r.tombstone:
		// A tombstone has a null value.
	case l.topic.keyed && !l.topic.compacts && s.OneIn(3):
		encoded.Value = make([]byte, largeRecordBytes)
	default:
		encoded.Value = make([]byte, s.RandIntN(200))
	}

	if all := l.topic.schemas; len(all) > 0 && !r.tombstone {
		r.schema = all[len(all)-1]
		encoded.Value = append(recordcodec.NewIdentifier(int(r.schema.ID)), encoded.Value...)
	}
	return r, encoded
}

// produce runs a short-lived idempotent producer. It can be redirected to another cluster than the
// one that issued its ID.
func (s *scenario) produce() {
	p, err := pick(s, []*cluster{s.primary, s.standby}).initProducer(nil)
	for n := 1 + s.RandIntN(4); err == nil && n > 0; n-- {
		if l := s.randomLog(anyTopic); l == nil || !s.write(p, l, nil) {
			return
		}
	}
}

// transact writes to several partitions of one cluster, and commits, aborts or crashes.
func (s *scenario) transact() {
	first := s.randomLog(anyTopic)
	id := "application"
	if first == nil {
		return
	}

	on := first.topic.cluster
	commit := &attempt{sentAt: never, ackedAt: never}
	p, err := on.initProducer(&id)
	if err != nil {
		return
	}

	for range 2 + s.RandIntN(2) {
		l := s.randomLog(func(t *topic) bool { return t.cluster == on })
		if l == nil || !s.write(p, l, commit) {
			return
		}
		s.sleepUpTo(time.Second)
	}
	s.endTransaction(on, p, commit)
}

// endTransaction commits, aborts or abandons the transaction of p.
func (s *scenario) endTransaction(on *cluster, p *producer, commit *attempt) {
	switch s.RandIntN(8) {
	case 0: // The next producer or the timeout aborts the transaction.
	case 1, 2:
		s.tracef("abort: %v", on.endTransaction(p, false))
	default:
		commit.sentAt = s.Now
		err := on.endTransaction(p, true)
		if err == nil {
			commit.ackedAt = s.Now
		}
		s.tracef("commit: %v", err)
	}
}

// consume advances a group on the primary to an offset that it can have reached. It occasionally
// deletes the group instead.
func (s *scenario) consume() {
	l := s.randomLog(isOriginal)
	i := s.RandIntN(len(s.groups))
	if l == nil {
		return
	}

	g := s.groups[i]
	if s.OneIn(40) {
		g.deleted = true
		s.groups[i] = s.newGroup(g.share)
		s.tracef("delete group %s: %v", g.name, s.primary.deleteGroup(g.name))
		return
	}

	s.advance(g, l)
}

// advance commits a random offset between the position of a group and the end of l.
func (s *scenario) advance(g *group, l *log) {
	_, position := l.offsetRange(g, expectation{cutoff: never})
	position = max(position, 0)
	offset := position + s.Random.Int64N(l.end-position+1)
	c := &offsetCommit{attempt: attempt{sentAt: s.Now, ackedAt: never}, group: g, offset: offset}
	l.commits = append(l.commits, c)

	err := s.primary.commit(g, l.Key, c.offset)
	if err == nil {
		c.ackedAt = s.Now
		s.outcomes["offset commits"]++
	}
	s.tracef("commit offset %d of %s for %s: %v", c.offset, l, g.name, err)
}

func (s *scenario) newGroup(share bool) *group {
	if share {
		return &group{name: fmt.Sprint("share", s.nextID()), share: true}
	}
	return &group{name: fmt.Sprint("group", s.nextID())}
}

// trim deletes a prefix of a partition.
func (s *scenario) trim(l *log, before int64) {
	// Record the request before sending it, because it can take effect even if it fails.
	l.trimRequested = max(l.trimRequested, before)
	l.topic.trimmedAt = s.Now
	err := l.topic.cluster.deleteRecords(l.Key, before)
	if err == nil {
		l.trimmed = max(l.trimmed, before)
	}
	s.tracef("trim %s on %s to %d: %v", l, l.topic.cluster.Name, before, err)
}

// drainQueue uses a partition as a queue for some seconds: it deletes each record after writing it.
func (s *scenario) drainQueue() {
	l := s.randomLog(func(t *topic) bool { return !t.keyed })
	if l == nil {
		return
	}
	p, err := l.topic.cluster.initProducer(nil)
	for n := s.RandIntN(40); err == nil && n > 0 && s.write(p, l, nil); n-- {
		s.sleepUpTo(300 * time.Millisecond)
		s.trim(l, l.end)
	}
}

// writeAndAudit verifies that a partition accepts a write and has lost nothing.
func (s *scenario) writeAndAudit(l *log) error {
	p, err := l.topic.cluster.initProducer(nil)
	if err != nil {
		return err
	}
	if !s.write(p, l, nil) {
		return fmt.Errorf("%s on %s rejects writes", l, l.topic.cluster.Name)
	}
	return s.audit(l)
}

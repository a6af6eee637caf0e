package combined

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/protocol/batch"
)

// maxEmptyFetches allows for the download of remote records.
const maxEmptyFetches = 10

// read consumes a partition from its log start to its last stable offset. The partition is l or a
// copy of it in the named topic. It does not retry after an error, so that the result is recent.
func (s *scenario) read(from *cluster, topic string, l *log) (c contents, err error) {
	k := source.Key{Topic: topic, Index: l.Index}
	leader := from.leader(k)
	if c.start, err = leader.bound(k, source.LogStart); err != nil {
		return c, fmt.Errorf("list the offsets of %s on %s: %w", k, from.Name, err)
	}
	if c.end, err = leader.bound(k, source.LastStable); err != nil {
		return c, fmt.Errorf("list the offsets of %s on %s: %w", k, from.Name, err)
	}

	maxBytes := pick(s, []int32{500, 1 << 20, 1 << 20})
	for offset, empty := c.start, 0; offset < c.end; {
		p, err := leader.fetch(k, offset, maxBytes)
		if len(p.RecordBatches) == 0 {
			empty++
			if err == nil && empty == maxEmptyFetches {
				err = errors.New("the responses are empty")
			}
		} else if offset, err = c.add(l, offset, p); err != nil {
			s.ReportViolation(world.NoDataLoss, "%s on %s: %v", k, from.Name, err)
		} else {
			empty = 0
			c.end = max(c.end, offset)
		}
		if err != nil {
			return c, fmt.Errorf("fetch offset %d of %s on %s: %w", offset, k, from.Name, err)
		}
	}
	return c, nil
}

// add appends the committed records of a response, and returns the offset of the next fetch.
func (c *contents) add(l *log, offset int64, p kmsg.FetchResponseTopicPartition) (next int64, err error) {
	pending := p.AbortedTransactions
	aborted := make(map[int64]bool)
	slices.SortFunc(pending, func(a, b kmsg.FetchResponseTopicPartitionAbortedTransaction) int {
		return cmp.Compare(a.FirstOffset, b.FirstOffset)
	})

	for b, rest, ok := batch.Next(p.RecordBatches); ok; b, rest, ok = batch.Next(rest) {
		for ; len(pending) > 0 && pending[0].FirstOffset <= b.LastOffset(); pending = pending[1:] {
			aborted[pending[0].ProducerID] = true
		}
		if m, ok := b.Marker(); ok && !m.Commit {
			delete(aborted, m.ProducerID)
		}

		if b.Count() == 0 && (next > 0 || len(rest) > 0 || b.NextOffset() < p.LastStableOffset) {
			return offset, fmt.Errorf("the empty batch at offset %d stops some clients", b.BaseOffset())
		}
		next = b.NextOffset()

		isAborted := b.Transactional() && aborted[b.ProducerID()]
		if b.Control() || isAborted {
			continue
		}
		if err := c.addBatch(l, offset, b); err != nil {
			return offset, err
		}
	}

	if next <= offset {
		return offset, fmt.Errorf("the response for offset %d does not advance the consumer", offset)
	}
	return next, nil
}

func (c *contents) addBatch(l *log, from int64, b batch.Batch) error {
	records, err := b.Records()
	if err != nil {
		return err
	}

	for _, received := range records {
		if received.Offset < from {
			continue
		}
		if n := len(c.records); n > 0 && c.records[n-1].offset >= received.Offset {
			return fmt.Errorf("offset %d follows offset %d", received.Offset, c.records[n-1].offset)
		}

		id, _ := strconv.Atoi(string(received.Headers[0].Value)) // No record has the ID 0.
		r, err := l.observe(id, received.Offset)
		if err != nil {
			return err
		}
		c.records = append(c.records, r)
	}
	return nil
}

// readTopic reads all partitions of t, or of its copy in the named topic, and adds them to read.
func (s *scenario) readTopic(from *cluster, name string, t *topic, read map[*log]contents) {
	for _, l := range t.logs {
		s.eventually("read a topic", func() (err error) {
			read[l], err = s.read(from, name, l)
			return err
		})
	}
}

// audit verifies that a partition contains every record that it must retain.
func (s *scenario) audit(l *log) error {
	end := l.end
	on := l.topic.cluster
	c, err := s.read(on, l.Topic, l)
	if l.topic.deleted {
		return nil
	}
	if err != nil {
		return err
	}

	if err := l.check(c, expectation{cutoff: never}, s.latestClock()); err != nil {
		s.ReportViolation(world.NoDataLoss, "%s on %s: %v", l, on.Name, err)
	}
	if s.stopping && c.end < end { // Until then, transactions can be open and leaders can be deposed.
		return fmt.Errorf("%s on %s ends at %d, but offset %d was acknowledged", l, on.Name, c.end, end-1)
	}
	return nil
}

func (s *scenario) auditRandomLog() {
	if l := s.randomLog(anyTopic); l != nil {
		s.eventually("read a topic", func() error { return s.audit(l) })
	}
}

// intrude tries to read the copy of a secret topic as the principal that its source always denied.
func (s *scenario) intrude(on *cluster, t *topic) {
	l := pick(s, t.logs)
	leader := on.leader(l.Key)
	start, err := leader.bound(l.Key, source.LogStart)
	if err != nil {
		return
	}

	leader.user = intruder
	if p, _ := leader.fetch(l.Key, start, 1); len(p.RecordBatches) > 0 && (on != s.standby || !t.promoted) {
		s.ReportViolation(world.AuthorizedAccess, "%s read %s on %s", intruder, l, on.Name)
	}
}

func (s *scenario) intrudeStandby() {
	if l := s.randomLog(func(t *topic) bool { return t.secret && !t.promoted }); l != nil && s.mirrorCreated {
		s.intrude(s.standby, l.topic)
	}
}

package offsets

import (
	"encoding/binary"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/lag"
)

// lossTag is a tagged field of an offset record with the fields of lag.Loss as big-endian integers.
// Uncertain is one byte. It and ResumedAt are omitted if they are trailing zeros. A reader that
// ignores the tag drops the count at the next commit.
const lossTag = 29300

func encodeLoss(l lag.Loss) (value []byte) {
	fields := []int64{l.Offsets, l.CountedTo, l.Committed, l.Time}
	if l.ResumedAt != 0 || l.Uncertain {
		fields = append(fields, l.ResumedAt)
	}

	for _, field := range fields {
		value = binary.BigEndian.AppendUint64(value, uint64(field))
	}
	if l.Uncertain {
		value = append(value, 1)
	}
	return value
}

func decodeLoss(value []byte) (l lag.Loss) {
	padded := slices.Concat(value, make([]byte, binary.Size(l.ResumedAt)+binary.Size(l.Uncertain)))
	if _, err := binary.Decode(padded, binary.BigEndian, &l); err != nil {
		return lag.Loss{}
	}
	return l
}

// logBoundsTag is a private tagged field of a partition in a Reset request. It holds the log start
// and end offsets as big-endian integers.
const logBoundsTag = 29313

// LogBoundsTags returns the tags for a partition of a Reset request. With them, the reset stores the
// loss at the offset that it replaces, which the periodic samples may not have counted yet.
func LogBoundsTags(start, end int64) (tags kmsg.Tags) {
	value, _ := binary.Append(nil, binary.BigEndian, []int64{start, end}) // Integers always encode.
	tags.Set(logBoundsTag, value)
	return tags
}

// lossAtReset returns the loss of o, which resets the committed offset of k. g may be nil.
func (g *Group) lossAtReset(now int64, k offsetKey, o committedOffset, tags *kmsg.Tags) lag.Loss {
	p := lag.Partition{Committed: g.replacedBy(k, o).offset, Loss: o.loss}
	tags.Each(func(tag uint32, value []byte) {
		if tag == logBoundsTag && len(value) == 16 {
			p.Start, p.End = int64(binary.BigEndian.Uint64(value)), int64(binary.BigEndian.Uint64(value[8:]))
		}
	})
	return p.CurrentLoss(time.UnixMilli(now)).AfterReset()
}

// isPlaceholder reports whether o only holds the loss of a partition without a committed offset, or
// of a share group. Clients and mirrors do not see it as a commit.
func (o committedOffset) isPlaceholder() bool { return o.offset < 0 && o.loss.Exists() }

// SaveLosses stores each Loss with the group's committed offset of that partition, without renewing
// the offset's retention, or else in a placeholder. It may omit any, so the caller must repeat those
// that Stats lacks.
func (mgr *Manager) SaveLosses(now int64, group string, losses []PartitionOffset, topics TopicLookup) {
	g := mgr.groups[group]
	if g == nil {
		return
	}

	var records []coordination.Record
	var growth int64
	for _, p := range losses {
		k := offsetKey{topic: p.Topic, partition: p.Partition}
		id, _ := topics(p.Topic)
		o, ok := g.offsets.get(k)
		if !ok || !o.matchesTopicID(id) {
			// An offset that was deleted since the caller's sample must not reappear.
			needsPlaceholder := p.Offset < 0 || g.membership.Type() == Share
			if !needsPlaceholder || !p.Loss.Exists() {
				continue
			}
			o = committedOffset{offset: -1, leaderEpoch: -1, commitTime: now, topicID: id}
		}

		// The later record wins, so rewriting the offset would undo the commit of an open transaction.
		if o.corrupt || g.hasPendingOffset(k) || o.loss.CountedTo >= p.Loss.CountedTo {
			continue
		}
		o.loss = p.Loss
		growth += g.offsetMemoryDelta(coordination.NoProducer, k, o)
		records = append(records, offsetRecord(group, k, o))
	}

	if len(records) > 0 && mgr.memory.AdmitGrowth(group, growth) {
		_ = mgr.writer.WriteAll(group, records) // The caller repeats a failed write.
	}
}

// DeletePlaceholders deletes the losses of the topics that a share group has stopped consuming.
func (g *Group) DeletePlaceholders(isConsumed func(topicID [16]byte) bool) *kerr.Error {
	keys := g.offsetKeys(func(_ offsetKey, o committedOffset) bool { return !isConsumed(o.topicID) })
	if len(keys) == 0 {
		return nil
	}
	return g.manager.writer.WriteAll(g.ID, g.offsetTombstones(keys))
}

// Losses returns the group's offsets in existing topics that have a Loss or are Skipped, in
// unspecified order.
func (mgr *Manager) Losses(group string, topics TopicLookup) (all []PartitionOffset) {
	g := mgr.groups[group]
	if g == nil {
		return nil
	}

	for k, o := range g.offsets.all() {
		if o.loss == (lag.Loss{}) && !o.skipped {
			continue
		}
		if id, partitions := topics(k.topic); partitions > 0 && o.matchesTopicID(id) {
			all = append(all, PartitionOffset{
				Topic: k.topic, Partition: k.partition, Offset: o.offset, Loss: o.loss, Skipped: o.skipped,
			})
		}
	}
	return all
}

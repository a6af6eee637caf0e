package clients

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/replica/logreader"
	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/raft/partition"
	"github.com/troupe-mq/troupe/storage"
)

// tombstone represents a null value in the recorded history.
const tombstone = "\x00tombstone"

// keyedRecord is a record of a compacted topic.
type keyedRecord struct {
	key    string
	value  string // tombstone for a null value
	offset int64
}

// keyCount is the number of distinct keys per compacted partition.
const keyCount = 12

// RunKeyedProducer writes keyed records and tombstones to compacted topics, without retries.
func RunKeyedProducer(c *Client) {
	w := c.World
	for !w.Stopping {
		at := w.randomCompactedPartition()
		var records []batch.Record
		for range 1 + w.RandIntN(4) {
			w.values++
			r := batch.Record{
				Timestamp: w.Now.Time().UnixMilli(),
				Key:       fmt.Appendf(nil, "key-%d", w.RandIntN(keyCount)),
				Value:     fmt.Appendf(nil, "%s-%d", c.name, w.values),
			}
			if w.OneIn(4) {
				r.Value = nil
			} else if w.OneIn(12) {
				r.Value = append(r.Value, make([]byte, 3000)...)
			}
			records = append(records, r)
		}

		p := &pendingBatch{partition: at, batch: w.maybeCompress(batch.Build(records))}
		if c.SendBatch(p) {
			if o := c.AwaitProduce(p); o.Code == 0 && o.Err == nil {
				for i, r := range records {
					record := keyedRecord{key: string(r.Key), value: keyedValue(r.Value), offset: o.Base + int64(i)}
					w.observeKeyedRecord(at, record, "was acknowledged")
				}
			}
		}

		c.SleepUpTo(w.ThinkTime())
	}
}

func keyedValue(v []byte) string {
	if v == nil {
		return tombstone
	}
	return valueOf(v)
}

// OnCommit implements world.Observer by recording the records of compacted partitions. Client
// history is insufficient: an unacknowledged tombstone can commit, delete its key and be compacted
// before any consumer reads it.
func (ld *Load) OnCommit(p *world.Process, s storage.RaftGroupID, data []byte) {
	if p.Node == nil {
		return
	}
	part := p.Node.Image().RaftGroup(s)
	if part == nil || !ld.isCompacted(part.Topic) {
		return
	}
	if h, ok, _ := partition.ParseHeader(data); !ok || h.Kind != partition.KindRecords {
		return
	}

	at := Partition{Topic: part.Topic, Number: part.Index}
	for b, rest, ok := batch.Next(partition.Payload(data)); ok; b, rest, ok = batch.Next(rest) {
		records, err := b.Records()
		if err != nil {
			ld.ReportViolation(world.IdenticalReplicas,
				"%s-%d: a batch that cannot be read is committed at offset %d: %v",
				at.Topic, at.Number, b.BaseOffset(), err)
		}
		for _, r := range records {
			record := keyedRecord{key: string(r.Key), value: keyedValue(r.Value), offset: r.Offset}
			ld.observeKeyedRecord(at, record, "was committed")
		}
	}
}

// observeKeyedRecord records a committed, acknowledged or consumed record and verifies that the
// content at its offset is unchanged.
func (ld *Load) observeKeyedRecord(p Partition, r keyedRecord, source string) {
	ld.observeRecord(p, r.offset, r.key+"="+r.value, source)

	all := ld.keyed[p]
	if all == nil {
		all = make(map[string]keyedRecord)
		ld.keyed[p] = all
	}
	if last, ok := all[r.key]; !ok || last.offset < r.offset {
		all[r.key] = r
	}

	ld.ends[p] = max(ld.ends[p], r.offset+1)
}

// CheckCompactedReplica verifies that a replica is readable to its end and retains the latest
// record of each key. A key whose latest record is a tombstone may be absent.
func (ld *Load) CheckCompactedReplica(p Partition, v *replica.View, n metadata.NodeID) {
	retained := map[string]keyedRecord{}
	rows := 0
	offset := v.LogStart
	for offset < v.HighWatermark {
		chunks, err := v.Read(offset, logreader.Limits{MaxBytes: 1 << 20, MinOne: true, Upto: v.HighWatermark})
		if err != nil || len(chunks) == 0 {
			ld.ReportViolation(world.NoDataLoss, "%s-%d has high watermark %d on n%d, but reads stop at %d: %v",
				p.Topic, p.Number, v.HighWatermark, n, offset, err)
			return
		}

		for _, c := range chunks {
			for rest := []byte(c); len(rest) > 0; {
				b, after, ok := batch.Next(rest)
				if !ok {
					break
				}
				records, err := b.Records()
				if err != nil {
					ld.ReportViolation(world.IdenticalReplicas, "%s-%d: a batch at offset %d on n%d cannot be read: %v",
						p.Topic, p.Number, b.BaseOffset(), n, err)
					return
				}
				for _, r := range records {
					record := keyedRecord{key: string(r.Key), value: keyedValue(r.Value), offset: r.Offset}
					ld.observeKeyedRecord(p, record, "is retained on "+ld.Machines[n].Name())
					retained[record.key] = record
					rows++
				}
				offset = b.NextOffset()
				rest = after
			}
		}
	}

	ld.checkLatestRetained(p, n, retained)
	if known := ld.ends[p]; v.HighWatermark < known {
		ld.ReportViolation(world.NoDataLoss, "%s-%d ends at %d on n%d, but offset %d was committed",
			p.Topic, p.Number, v.HighWatermark, n, known-1)
	}
	ld.rows[p] = rows
}

// checkLatestRetained compares each key's latest retained record with its latest known record.
func (ld *Load) checkLatestRetained(p Partition, n metadata.NodeID, retained map[string]keyedRecord) {
	all := ld.keyed[p]
	for _, key := range slices.Sorted(maps.Keys(all)) {
		last := all[key]
		got, found := retained[key]
		switch {
		case found && got.offset >= last.offset:
			// The latest record is retained.
		case last.value == tombstone && !found:
			// The key was removed together with its tombstone.
		default:
			ld.ReportViolation(world.NoDataLoss,
				"%s-%d on n%d: key %s: want %q at offset %d, got %q at offset %d (found: %t)",
				p.Topic, p.Number, n, key,
				last.value, last.offset, got.value, got.offset, found)
			return
		}
	}
}

// WaitForCompaction verifies that idle compacted partitions shrink to at most twice the key count.
func (ld *Load) WaitForCompaction() {
	if ld.Stopped || !slices.ContainsFunc(ld.plans, func(t TopicPlan) bool { return t.Compacted }) {
		return
	}

	reason := ""
	for deadline := ld.Now.Plus(ConvergenceTimeout); ld.Now < deadline; ld.Run(ld.Now.Plus(time.Second)) {
		if reason = ld.describeUncompacted(); reason == "" || ld.Stopped {
			return
		}
	}
	ld.ReportViolation(world.Converges, "%s", reason)
}

// describeUncompacted describes a partition that still needs compaction, or returns "".
func (ld *Load) describeUncompacted() string {
	for _, t := range ld.plans {
		for n := range t.Partitions {
			part := ld.Image().Partition(t.Name, n)
			if !t.Compacted || part == nil {
				continue
			}
			if rows := ld.countLeaderRecords(part); rows > 2*keyCount {
				return fmt.Sprintf("idle partition %s-%d was not compacted: %d records for %d keys",
					t.Name, n, rows, keyCount)
			}
		}
	}
	return ""
}

// countLeaderRecords returns the number of records readable on the partition leader.
func (ld *Load) countLeaderRecords(part *metadata.Partition) (rows int) {
	for _, m := range ld.RunningMachines() {
		ref := m.Process.Node.Replica(part.RaftGroup)
		if ref == nil || ref.View().Role != replica.Leader {
			continue
		}

		v := ref.View()
		for offset := v.LogStart; offset < v.HighWatermark; {
			chunks, err := v.Read(offset, logreader.Limits{MaxBytes: 1 << 20, MinOne: true, Upto: v.HighWatermark})
			if err != nil || len(chunks) == 0 {
				break
			}
			for _, c := range chunks {
				for b, rest, ok := batch.Next(c); ok; b, rest, ok = batch.Next(rest) {
					rows += int(b.Count())
					offset = b.NextOffset()
				}
			}
		}
	}
	return rows
}

// RunReadToEndConsumer reads compacted topics like an application restoring a table. It must reach
// the end offset returned by ListOffsets.
func RunReadToEndConsumer(c *Client) {
	w := c.World
	for !w.Stopping {
		p := w.randomCompactedPartition()
		at, ok := c.listOffset(p, earliestTimestamp)
		end, endOK := c.listOffset(p, latestTimestamp)

		since := w.Now
		for ok && endOK && at < end && !w.Stopping {
			f, fetched := c.fetch(p, at, 500*time.Millisecond)
			switch {
			case !fetched || f.code != 0:
				c.SleepUpTo(500 * time.Millisecond)
				since = max(since, w.Now.Plus(-1)) // unavailability is not a stall
			case f.Next > at:
				at = f.Next
				since = w.Now
			case w.Now > since.Plus(readStallTimeout):
				w.ReportViolation(world.NoDataLoss,
					"%s: %s-%d has end offset %d, but fetches at %d are empty (high watermark %d)",
					c.name, p.Topic, p.Number, end, at, f.HighWatermark)
			}
		}
		c.SleepUpTo(8 * w.ThinkTime())
	}
}

// readStallTimeout is the maximum time that fetches below the end offset may return no records.
const readStallTimeout = 15 * time.Second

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

// tombstone is what stands for a record without a value where values are noted.
const tombstone = "\x00tombstone"

// keyedRecord is a record of a compacted topic.
type keyedRecord struct {
	key    string
	value  string // tombstone if it has none
	offset int64
}

// keys is how many keys the records of a compacted partition have.
const keys = 12

// KeyedProducer writes records of few keys to compacted topics, and now and then a tombstone. What
// it is not told about may be there or not.
func KeyedProducer(c *Client) {
	w := c.World
	for !w.Quiet {
		at := w.aCompacted()
		var records []batch.Record
		for range 1 + w.RandIntN(4) {
			w.values++
			r := batch.Record{Timestamp: w.Now.Time().UnixMilli(), Key: fmt.Appendf(nil, "key-%d", w.RandIntN(keys)), Value: fmt.Appendf(nil, "%s-%d", c.name, w.values)}
			if w.OneIn(4) {
				r.Value = nil
			} else if w.OneIn(12) {
				r.Value = append(r.Value, make([]byte, 3000)...)
			}
			records = append(records, r)
		}
		p := &sending{at: at, batch: w.compressed(batch.Build(records))}
		if c.Ship(p) {
			if o := c.Outcome(p); o.Code == 0 && o.Noted == nil {
				for i, r := range records {
					w.sawKeyed(at, keyedRecord{string(r.Key), keyedValue(r.Value), o.Base + int64(i)}, "was acknowledged")
				}
			}
		}
		c.SleepUpTo(w.Think())
	}
}

func keyedValue(v []byte) string {
	if v == nil {
		return tombstone
	}
	return valueOf(v)
}

// OnCommit implements Above: it notes the records of a compacted partition as they are committed.
// Clients do not know them all: a tombstone whose producer was told nothing, or an error, may be
// written, delete its key and be cleaned away before anybody reads it.
func (w *Load) OnCommit(p *world.Process, s storage.RaftGroupID, data []byte) {
	if p.Node == nil {
		return
	}
	part := p.Node.Image().RaftGroup(s)
	if part == nil || !w.compacts(part.Topic) {
		return
	}
	if h, ok, _ := partition.ParseHeader(data); !ok || h.Kind != partition.KindRecords {
		return
	}
	at := Partition{part.Topic, part.Index}
	for b, rest, ok := batch.Next(partition.Payload(data)); ok; b, rest, ok = batch.Next(rest) {
		records, err := b.Records()
		if err != nil {
			w.ReportViolation(world.IdenticalReplicas, "%s-%d: a batch that cannot be read is committed at offset %d: %v", at.Topic, at.Number, b.BaseOffset(), err)
		}
		for _, r := range records {
			w.sawKeyed(at, keyedRecord{string(r.Key), keyedValue(r.Value), r.Offset}, "was committed")
		}
	}
}

// sawKeyed notes a record that was committed, acknowledged or read. It keeps its offset for as long
// as it is there.
func (w *Load) sawKeyed(p Partition, r keyedRecord, how string) {
	w.saw(p, r.offset, r.key+"="+r.value, how)
	all := w.keyed[p]
	if all == nil {
		all = make(map[string]keyedRecord)
		w.keyed[p] = all
	}
	if last, ok := all[r.key]; !ok || last.offset < r.offset {
		all[r.key] = r
	}
	w.ends[p] = max(w.ends[p], r.offset+1)
}

// CompactedRight holds what is left of a compacted partition on a replica against what is known of
// it: of every key the last record is there, unless it is a tombstone, of which neither it nor
// anything before it has to be; and what is there reaches to the end.
func (w *Load) CompactedRight(p Partition, v *replica.View, n metadata.NodeID) {
	left := map[string]keyedRecord{}
	rows := 0
	offset := v.LogStart
	for offset < v.HighWatermark {
		chunks, err := v.Read(offset, logreader.Limits{MaxBytes: 1 << 20, MinOne: true, Upto: v.HighWatermark})
		if err != nil || len(chunks) == 0 {
			w.ReportViolation(world.NoDataLoss, "%s-%d ends at %d on n%d, and a reader comes no further than %d: %v", p.Topic, p.Number, v.HighWatermark, n, offset, err)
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
					w.ReportViolation(world.IdenticalReplicas, "%s-%d: a batch at offset %d on n%d cannot be read: %v", p.Topic, p.Number, b.BaseOffset(), n, err)
					return
				}
				for _, r := range records {
					one := keyedRecord{string(r.Key), keyedValue(r.Value), r.Offset}
					w.sawKeyed(p, one, "is left on "+w.Machines[n].Name())
					left[one.key] = one
					rows++
				}
				offset, rest = b.NextOffset(), after
			}
		}
	}
	w.keptLast(p, n, left)
	if known := w.ends[p]; v.HighWatermark < known {
		w.ReportViolation(world.NoDataLoss, "%s-%d ends at %d on n%d, but offset %d was committed", p.Topic, p.Number, v.HighWatermark, n, known-1)
	}
	w.rows[p] = rows
}

// keptLast holds the newest record of each key that is left against the newest that is known.
func (w *Load) keptLast(p Partition, n metadata.NodeID, left map[string]keyedRecord) {
	all := w.keyed[p]
	for _, key := range slices.Sorted(maps.Keys(all)) {
		last := all[key]
		got, there := left[key]
		switch {
		case there && got.offset >= last.offset:
		case last.value == tombstone && !there:
		default:
			w.ReportViolation(world.NoDataLoss, "%s-%d on n%d: the last record of %s is %q at offset %d, what is left of it is %q at offset %d (any: %t)", p.Topic, p.Number, n, key,
				last.value, last.offset, got.value, got.offset, there)
			return
		}
	}
}

// CleanedInTheEnd waits until compacted partitions, which nobody writes to any more, hold few
// records more than they have keys: the cleaners still work.
func (w *Load) CleanedInTheEnd() {
	if w.Stopped || !slices.ContainsFunc(w.plans, func(t TopicPlan) bool { return t.Compacted }) {
		return
	}
	reason := ""
	for deadline := w.Now.Plus(Resting); w.Now < deadline; w.Run(w.Now.Plus(time.Second)) {
		if reason = w.uncleaned(); reason == "" || w.Stopped {
			return
		}
	}
	w.ReportViolation(world.Converges, "%s", reason)
}

// uncleaned tells which compacted partition was not cleaned.
func (w *Load) uncleaned() string {
	for _, t := range w.plans {
		for n := range t.Partitions {
			part := w.Image().Partition(t.Name, n)
			if !t.Compacted || part == nil {
				continue
			}
			if rows := w.rowsOf(part); rows > 2*keys {
				return fmt.Sprintf("%s-%d is not cleaned: there are %d records of %d keys, and nobody writes", t.Name, n, rows, keys)
			}
		}
	}
	return ""
}

// rowsOf counts the records that the leader of a partition shows.
func (w *Load) rowsOf(part *metadata.Partition) (rows int) {
	for _, m := range w.RunningMachines() {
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

// EndReader reads compacted topics from their start to the end that ListOffsets tells, as programs
// do that load a table from a topic, and must get there.
func EndReader(c *Client) {
	w := c.World
	for !w.Quiet {
		p := w.aCompacted()
		at, ok := c.offsetOf(p, -2)
		end, also := c.offsetOf(p, -1)
		since := w.Now
		for ok && also && at < end && !w.Quiet {
			f, answered := c.fetch(p, at, 500*time.Millisecond)
			switch {
			case !answered || f.code != 0:
				c.SleepUpTo(500 * time.Millisecond)
				since = max(since, w.Now.Plus(-1)) // nobody could be asked
			case f.Next > at:
				at, since = f.Next, w.Now
			case w.Now > since.Plus(stuckReader):
				w.ReportViolation(world.NoDataLoss, "%s: %s-%d was told to end at %d, and from %d on there is nothing to read, with high watermark %d", c.name, p.Topic, p.Number, end, at, f.End)
			}
		}
		c.SleepUpTo(8 * w.Think())
	}
}

// stuckReader is for how long a reader that is answered without records before the end has to get
// none to be stuck.
const stuckReader = 15 * time.Second

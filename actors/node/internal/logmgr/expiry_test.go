package logmgr

import (
	"fmt"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol/batch"
)

// The log has one record per hour, and too many for the segment index to separate them.
func TestRetentionWithSmallSegments(t *testing.T) {
	const (
		records = 1000
		hourMS  = 3_600_000
		special = 110 // offset of the record that a case changes
	)
	now := time.Now().UnixMilli()
	for name, c := range map[string]struct {
		change   func(*batch.Record)
		compact  bool
		maxStart int64
		maxLate  int64 // in records
	}{
		"ordered":           {change: func(*batch.Record) {}, maxStart: records},
		"newer timestamp":   {change: func(r *batch.Record) { r.Timestamp = now }, maxStart: special},
		"missing timestamp": {change: func(r *batch.Record) { r.Timestamp = -1 }, maxStart: special, maxLate: 20},
		"compaction gap":    {change: func(r *batch.Record) { r.Key[0] = '5' }, maxStart: records, compact: true},
	} {
		s := testReplicas{newTestLeader(t, 256)}
		for i := range int64(records) {
			r := batch.Record{Timestamp: now - (records-i)*hourMS, Key: fmt.Append(nil, i), Value: []byte("v")}
			if i == special {
				c.change(&r)
			}
			s[0].ref.Append(&replica.AppendRequest{
				Batches: batch.Build([]batch.Record{r}), Epoch: -1, Done: func(replica.AppendResult) {},
			})
		}
		w := s.newWorker(1 << 30)
		if c.compact {
			w.nodeCtx.SetImage(s.image("compact"))
			w.compactAll(now)
			if got := s[0].ref.View().Source().Cleaned.Upto; got != records {
				t.Fatalf("compacted to offset %d, want %d", got, records)
			}
		}
		for expired := int64(special - 20); expired < special+20; expired += 2 {
			image := s.image("delete")
			image.Topics["topic 0"].Configs["retention.ms"] = fmt.Sprint((records-expired)*hourMS + hourMS/2)
			w.nodeCtx.SetImage(image)
			w.expireState(true)
			if got, want := s[0].ref.View().LogStart, min(expired, c.maxStart); got > want || got < want-c.maxLate {
				t.Errorf("%s: log start = %d, want %d to %d", name, got, want-c.maxLate, want)
			}
		}
	}
}

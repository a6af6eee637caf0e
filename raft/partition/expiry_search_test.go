package partition

import (
	"testing"

	"github.com/troupe-mq/troupe/protocol/batch"
)

// newCoarseLog returns a log whose first segment has the offsets [0, 3), which are one minute
// apart. Two are expired.
func newCoarseLog(t *testing.T) *agingLog {
	l := newAgingLog(t, map[string]string{"segment.ms": "60000"})
	for i := range int64(4) {
		l.put(1, i, agingStart+i*minuteMS)
	}
	l.p.segments.closed = l.p.segments.closed[2:]
	l.p.segments.closed[0].first = agingStart
	l.now = agingStart + 2*minuteMS + l.policy.RetentionMS
	return l
}

func TestPlanExpirySearch(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*agingLog)
		want   bool
	}{
		"small segment.ms": {change: func(*agingLog) {}, want: true},
		"small segment.bytes": {
			change: func(l *agingLog) { l.policy.SegmentMS, l.policy.SegmentBytes = dayMS, 100 },
			want:   true,
		},
		"large segments":    {change: func(l *agingLog) { l.policy.SegmentMS = dayMS }, want: false},
		"nothing expired":   {change: func(l *agingLog) { l.now -= 2 * minuteMS }, want: false},
		"unknown time":      {change: func(l *agingLog) { l.now = 0 }, want: false},
		"no deletion":       {change: func(l *agingLog) { l.policy.Delete = false }, want: false},
		"missing timestamp": {change: func(l *agingLog) { l.put(1, 0, -1); l.restart() }, want: false},
	} {
		l := newCoarseLog(t)
		c.change(l)

		if _, due := l.p.PlanExpirySearch(l.policy, l.now); due != c.want {
			t.Errorf("%s: due = %v, want %v", name, due, c.want)
		}
	}
}

func TestExpirySearchResultObeysLimits(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*agingLog)
		want   int64
	}{
		"unchanged":        {change: func(*agingLog) {}, want: 2},
		"longer retention": {change: func(l *agingLog) { l.policy.RetentionMS++ }, want: 0},
		"no limit":         {change: func(l *agingLog) { l.policy.RetentionMS = -1 }, want: 0},
		"no deletion":      {change: func(l *agingLog) { l.policy.Delete = false }, want: 0},
		"mirror": {
			change: func(l *agingLog) {
				l.p.imports = ImportState{End: 4, Cursor: ImportCursor{Retain: true, SourceStart: 1}}
			},
			want: 1,
		},
	} {
		l := newCoarseLog(t)
		expired, _ := l.p.PlanExpirySearch(l.policy, l.now)
		expired.To = 2

		c.change(l)
		if got := l.p.RetentionStartOffsetWith(l.policy, l.now, expired); got != c.want {
			t.Errorf("%s: start offset = %d, want %d", name, got, c.want)
		}
	}
}

// Compaction can remove the only record with a timestamp from a batch. A search would then consider
// the batch expired, although its segment is not.
func TestExpirySearchExcludesCompactedBatchWithoutTimestamp(t *testing.T) {
	l := newAgingLog(t, map[string]string{"segment.ms": "60000", "cleanup.policy": "compact,delete"})
	l.commitBatch(batch.Build([]batch.Record{
		{Timestamp: -1, Key: []byte("untimed"), Value: []byte("v")},
		{Timestamp: agingStart + 2*minuteMS, Key: []byte("1"), Value: []byte("v")},
	}))
	l.put(1, 1, agingStart+2*minuteMS)
	l.put(1, 2, agingStart+4*minuteMS)
	l.p.segments.closed[0].first = agingStart // as after a merge with an older segment
	l.now = agingStart + minuteMS + l.policy.RetentionMS

	search, due := l.p.PlanExpirySearch(l.policy, l.now)
	if !due {
		t.Fatal("no search is due before the compaction")
	}

	plan, due := l.p.PlanCompaction(l.policy, l.now)
	if !due {
		t.Fatal("no compaction is due")
	}
	l.stageEntries(l.compact(plan, 1<<20))
	l.restart()

	if _, due := l.p.PlanExpirySearch(l.policy, l.now); due {
		t.Error("a search is due after the compaction")
	}
	search.To = 2 // the result if the earlier search reads the compacted log
	if got := l.p.RetentionStartOffsetWith(l.policy, l.now, search); got != 0 {
		t.Errorf("start offset = %d after a concurrent search, want 0", got)
	}
}

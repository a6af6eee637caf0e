package partition

import "testing"

// newCoarseLog returns a log whose first segment has the offsets [0, 3), which are one minute apart. Two are expired.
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
		"small segment.ms":    {func(*agingLog) {}, true},
		"small segment.bytes": {func(l *agingLog) { l.policy.SegmentMS, l.policy.SegmentBytes = dayMS, 100 }, true},
		"large segments":      {func(l *agingLog) { l.policy.SegmentMS = dayMS }, false},
		"nothing expired":     {func(l *agingLog) { l.now -= 2 * minuteMS }, false},
		"unknown time":        {func(l *agingLog) { l.now = 0 }, false},
		"no deletion":         {func(l *agingLog) { l.policy.Delete = false }, false},
		"missing timestamp":   {func(l *agingLog) { l.put(1, 0, -1); l.restart() }, false},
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
		"unchanged":        {func(*agingLog) {}, 2},
		"longer retention": {func(l *agingLog) { l.policy.RetentionMS++ }, 0},
		"no limit":         {func(l *agingLog) { l.policy.RetentionMS = -1 }, 0},
		"no deletion":      {func(l *agingLog) { l.policy.Delete = false }, 0},
		"mirror": {func(l *agingLog) {
			l.p.imports = ImportState{End: 4, Cursor: ImportCursor{Retain: true, SourceStart: 1}}
		}, 1},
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

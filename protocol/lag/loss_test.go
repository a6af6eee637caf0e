package lag

import (
	"testing"
	"time"
)

func TestLossTracker(t *testing.T) {
	at := func(committed, start, end int64) LossSample {
		return LossSample{Partition: Partition{Committed: committed, Start: start, End: end}}
	}
	assigned := func(s LossSample) LossSample { s.Assigned = true; return s }
	share := func(s LossSample, completed int64) LossSample { s.Share, s.Completed = true, completed; return s }
	drained := func(s LossSample) LossSample { s.Next.Outcome = NoRecord; return s }
	filled := func(s LossSample, used float64) LossSample {
		s.Next, s.Backlog = Next{Outcome: Found, Offset: s.Committed}, &Backlog{SizeUsed: used}
		return s
	}
	recreated := func(s LossSample) LossSample { s.InitialStart = s.Start; return s }

	for name, tc := range map[string]struct {
		samples    []LossSample // ten seconds apart
		lost, last int64        // last is the number of the sample at Loss.Time, from 1
	}{
		"stopped and resumed":   {[]LossSample{at(1, 0, 9), at(1, 7, 9), at(1, 7, 9), at(9, 7, 9)}, 6, 3},
		"abandoned":             {[]LossSample{at(1, 7, 9), at(1, 7, 9), at(1, 17, 19)}, 16, 2},
		"hung":                  {[]LossSample{at(1, 7, 9), at(1, 7, 9), assigned(at(1, 17, 19))}, 16, 3},
		"second loss":           {[]LossSample{at(1, 7, 9), at(1, 7, 9), at(9, 11, 19), at(9, 11, 19)}, 8, 4},
		"trimmed behind commit": {[]LossSample{at(1, 0, 9), at(9, 7, 9), at(19, 7, 19)}, 0, 0},
		"last processed offset": {[]LossSample{at(8, 0, 9), at(8, 9, 9), at(8, 9, 10), at(8, 9, 10)}, 0, 0},
		"one record of a share group": {
			[]LossSample{share(at(8, 0, 9), 0), share(at(8, 9, 9), 0), share(at(8, 9, 9), 0)}, 1, 3,
		},
		"completed records": {
			[]LossSample{share(at(1, 0, 9), 3), share(at(1, 9, 9), 3), share(at(1, 9, 9), 3)}, 5, 3,
		},
		"no commit, older records":  {[]LossSample{at(-1, 2, 9), at(-1, 7, 9), at(-1, 7, 9)}, 5, 0},
		"no commit, newer records":  {[]LossSample{at(-1, 2, 4), at(-1, 7, 9), at(-1, 7, 9), at(9, 7, 9)}, 5, 3},
		"no commit, deleted before": {[]LossSample{at(-1, 7, 9), at(-1, 7, 9), at(-1, 7, 9)}, 0, 0},
		"fetched before deletion":   {[]LossSample{at(1, 0, 9), at(1, 9, 9), at(9, 9, 9)}, Unknown, 0},
		"few records, then empty":   {[]LossSample{at(1, 0, 1), at(1, 3, 3), at(1, 3, 3)}, 2, 3},
		"trailing marker":           {[]LossSample{drained(at(1, 0, 2)), at(1, 2, 2), at(1, 2, 5), at(1, 2, 5)}, 0, 0},
		"marker before a failover":  {[]LossSample{at(1, 2, 2), at(1, 2, 5), at(1, 2, 5)}, 0, 0},
		"overtaken":                 {[]LossSample{filled(at(1, 0, 9), 0.9), at(19, 7, 19), at(29, 7, 29)}, Unknown, 0},
		"trimmed while catching up": {[]LossSample{filled(at(1, 0, 9), 0.5), at(7, 7, 9)}, 0, 0},
		"at risk, then caught up":   {[]LossSample{filled(at(1, 0, 9), 0.9), at(9, 1, 9), at(9, 9, 9)}, 0, 0},
		"started at the end":        {[]LossSample{at(-1, 2, 9), at(-1, 7, 9), at(12, 8, 12)}, 0, 0},
		"records or markers":        {[]LossSample{at(10, 20, 20), at(10, 20, 20), at(25, 20, 25)}, Unknown, 0},
		"known markers":             {[]LossSample{drained(at(1, 0, 5)), at(1, 5, 5), at(1, 5, 5)}, 0, 0},
		"recreated with a long gap": {[]LossSample{recreated(at(1, 1e9, 1e9+1)), recreated(at(1, 1e9, 1e9+1))}, 0, 0},
	} {
		var tracker LossTracker
		var total int64
		var last Partition
		for i, s := range tc.samples {
			s.Time, s.Loss = time.Unix(int64(10*(i+1)), 0), tracker.Loss
			total += tracker.Update(s)
			last = s.Partition
		}

		last.Loss = tracker.Loss
		if total != max(tc.lost, 0) || last.Lost() != tc.lost || last.Loss.Time != tc.last*10_000 {
			t.Errorf("%s: got %d new offsets and %+v, want %d at sample %d", name, total, last, tc.lost, tc.last)
		}

		// A new coordinator continues from the stored loss.
		var successor LossTracker
		for i := range int64(2) {
			if n := successor.Update(LossSample{Partition: last, Time: time.Unix(100+10*i, 0)}); n != 0 {
				t.Errorf("%s: a new coordinator counted %d offsets again", name, n)
			}
		}
	}
}

func TestRetentionUsed(t *testing.T) {
	const hourMS = 3_600_000
	for name, tc := range map[string]struct {
		backlog Backlog
		loss    Loss
		used    float64
		limit   string
	}{
		"by age":       {Backlog{WaitedMS: hourMS, RetentionMS: 10 * hourMS, SizeUsed: 0.1}, Loss{}, 0.9, "retention.ms"},
		"by size":      {Backlog{WaitedMS: hourMS, SizeUsed: 0.8}, Loss{}, 0.8, "retention.bytes"},
		"backfill":     {Backlog{WaitedMS: 5000, RetentionMS: 10 * hourMS}, Loss{}, 0, "retention.bytes"},
		"already lost": {Backlog{SizeUsed: 1}, Loss{Offsets: 1}, 0, ""},
	} {
		p := Partition{End: 5, Next: Next{Outcome: Found}, Backlog: &tc.backlog, Loss: tc.loss}
		if used, limit := p.RetentionUsed(time.UnixMilli(9 * hourMS)); used != tc.used || limit != tc.limit {
			t.Errorf("%s: got %g of %q, want %g of %q", name, used, limit, tc.used, tc.limit)
		}
	}
}

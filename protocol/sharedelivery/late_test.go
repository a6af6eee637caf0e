package sharedelivery

import (
	"encoding/json"
	"testing"
)

// Any number of records may wait for their time: those behind them are delivered, what is kept of
// them is little, and whoever leads then delivers each of them once, at its time.
func TestAnyNumberOfRecordsWait(t *testing.T) {
	const records, step, year = 50_000, 500, 365 * 24 * 60 * 60 * 1000
	c := Config{LockMS: 1000, MaxRecords: 2000, Deliveries: 5, Timed: true}
	due := func(o int64) int64 { // of two one, and a few of them earlier
		switch {
		case o%2 == 0:
			return 0
		case o%1000 == 1:
			return year / 2
		}
		return year
	}
	p, s := New(c, Saved{}), Saved{}
	got := make([]int, records)
	take := func(now int64) {
		for {
			first, ok := p.Next()
			if !ok || first >= records {
				return
			}
			upto := first - first%step + step
			if p.Unread(first, upto-1) {
				var all []Time
				for o := first; o < upto; o++ {
					if at := due(o); at > 0 {
						all = append(all, Time{o, at})
					}
				}
				p.Read(now, first, upto, all)
			}
			for _, b := range p.Acquire(now, &Fetch{Member: "a"}, first, upto-1, step) {
				for o := b.First; o <= b.Last; o++ {
					if got[o]++; due(o) > now {
						t.Fatalf("at %d offset %d is delivered, which is due at %d", now, o, due(o))
					}
				}
				if err := p.Acknowledge(now, "a", []Judged{{b.First, b.Last, []int8{int8(Accept)}}}); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	for _, at := range []struct{ now, taken int64 }{{1, records / 2}, {year / 2, records / 2}, {year/2 + 10, records/2 + records/1000}, {year + 10, records}} {
		if p.Expire(at.now); at.taken > 0 {
			take(at.now)
		}
		taken := int64(0)
		for o, n := range got {
			if taken += int64(n); n > 1 {
				t.Fatalf("at %d offset %d was delivered %d times", at.now, o, n)
			}
		}
		if next, changed := p.Save(); changed {
			s = next
		}
		kept, err := json.Marshal(s)
		if taken != at.taken || err != nil || len(p.runs) > 200 || len(kept) > 20_000 || s.Done > 0 && int64(s.Done) != taken-s.Start {
			t.Fatalf("at %d: %d were delivered, want %d; %d runs, %d bytes are kept, %d from %d on done with", at.now, taken, at.taken, len(p.runs), len(kept), s.Done, s.Start)
		}
		if p = New(c, s); at.taken == records && p.start != records {
			t.Errorf("all were delivered, and the start is %d: %+v", p.start, p.runs)
		}
	}
}

// Somebody may set the clock: what waits comes when the new one says so.
func TestAClockIsSet(t *testing.T) {
	p := New(Config{LockMS: 1000, MaxRecords: 10, Deliveries: 5, Timed: true}, Saved{})
	p.Clock(1000)
	p.Read(1, 0, 2, []Time{{0, 2000}, {1, 1000 + 2*soonMS}})
	if due := p.Due(); due != 1000+slackMS {
		t.Errorf("due at %d", due)
	}
	p.Clock(500)
	if due := p.Due(); due != 1500+slackMS {
		t.Errorf("the clock is set back, and due at %d", due)
	}
	p.Clock(1000 + 2*soonMS)
	if !p.Expire(1 + slackMS) {
		t.Error("the clock is set on, and nothing is due")
	}
	if first, ok := p.Next(); first != 0 || !ok || !p.Unread(1, 1) || p.Unread(0, 0) {
		t.Errorf("next is %d: %+v", first, p.runs)
	}
}

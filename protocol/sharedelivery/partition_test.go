package sharedelivery

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"pgregory.net/rapid"
)

// model is what a share partition is to do, offset by offset.
type model struct {
	*Partition
	now     int64
	holder  map[int64]string
	until   map[int64]int64
	count   map[int64]int16
	over    map[int64]bool // done with
	owes    map[int64]bool // given up, and without a dead letter
	log     []int64        // when each record is to be delivered; 0 if it does not say
	durable Saved
}

const locked, deliveries, most = 100, 3, 40

func newModel(letters, timed bool, pause int64) *model {
	return &model{
		now:       1,
		Partition: New(Config{LockMS: locked, MaxRecords: most, MaxDeliveries: deliveries, DeadLetters: letters, BackoffMS: pause, MaxBackoffMS: 3 * pause, DelayedDelivery: timed}, Saved{}),
		holder:    map[int64]string{}, until: map[int64]int64{}, count: map[int64]int16{}, over: map[int64]bool{}, owes: map[int64]bool{},
	}
}

func (m *model) free(o int64) {
	delete(m.holder, o)
	delete(m.until, o)
	if m.count[o] >= deliveries {
		m.giveUp(o)
	} else if ms := m.config.BackoffMS; ms > 0 {
		m.until[o] = m.now + []int64{ms, 2 * ms}[m.count[o]-1]
	}
}

func (m *model) giveUp(o int64) {
	delete(m.holder, o)
	delete(m.until, o)
	if m.config.DeadLetters {
		m.owes[o] = true
	} else {
		m.over[o] = true
	}
}

// save has all that changed be durable.
func (m *model) save() {
	if s, changed := m.Save(); changed {
		m.durable = s
		m.OnSaved()
	}
}

// post has the letters written that are below some offset.
func (m *model) post(t *rapid.T) {
	letters := m.BeginDeadLetters()
	if len(m.BeginDeadLetters()) > 0 {
		t.Fatal("letters are given out twice")
	}
	upto := rapid.Int64Range(m.start, m.end).Draw(t, "upto")
	for _, l := range letters {
		if !slices.ContainsFunc(m.durable.Batches, func(b Batch) bool { return b.State == Archiving && b.First <= l.First && l.Last <= b.Last }) {
			t.Fatalf("a letter of %+v, and durable is %+v", l, m.durable)
		}
		for o := l.First; o <= l.Last; o++ {
			if !m.owes[o] {
				t.Fatalf("a letter of offset %d, which is not given up", o)
			}
			if o < upto {
				delete(m.owes, o)
				m.over[o] = true
			}
		}
	}
	m.CompleteDeadLetters(upto)
}

// read returns the times of records, as they are in the log.
func (m *model) read(t *rapid.T, first, upto int64) (all []DeliveryTime) {
	for int64(len(m.log)) < upto {
		at := rapid.SampledFrom([]int64{0, 0, 1, locked, 2 * nearHorizonMS, 3 * nearHorizonMS}).Draw(t, "in ms")
		if at > 0 {
			at += m.now
		}
		m.log = append(m.log, at)
	}
	for o := first; o < upto; o++ {
		if m.log[o] > 0 {
			all = append(all, DeliveryTime{o, m.log[o]})
		}
	}
	return all
}

// acquire has a member read on from the first record that there is, as the leader does.
func (m *model) acquire(t *rapid.T, member string) {
	first, ok := m.Next()
	if !ok {
		return
	}
	last := first + rapid.Int64Range(0, 15).Draw(t, "more")
	limit := rapid.Int64Range(1, 20).Draw(t, "limit")
	taken, finalAttempt := int64(0), false
	times, unread := m.read(t, first, last+1), m.NeedsScan(first, last)
	if unread {
		m.SetDeliveryTimes(m.now, first, last+1, times)
	}
	m.check(t)
	for _, b := range m.Acquire(m.now, &Fetch{Member: member}, first, last, limit) {
		for o := b.First; o <= b.Last; o++ {
			taken++
			finalAttempt = finalAttempt || b.Count == deliveries
			if m.config.DelayedDelivery && b.Count == 1 && m.log[o] > m.now {
				t.Fatalf("at %d offset %d is delivered, which is due at %d", m.now, o, m.log[o])
			}
			if m.count[o]++; m.over[o] || m.owes[o] || m.until[o] != 0 || b.Count != m.count[o] || o < first || o > last {
				t.Fatalf("offset %d goes to %s for the %dth time: over %v, with %q, delivered %d times", o, member, b.Count, m.over[o], m.holder[o], m.count[o])
			}
			m.holder[o], m.until[o] = member, m.now+locked
		}
	}
	if finalAttempt && taken > 1 {
		t.Fatalf("a final delivery attempt is in a fetch of %d records, want 1", taken)
	}
	if taken == 0 && !unread || taken > limit {
		t.Fatalf("%d of at most %d records from %d on", taken, limit, first)
	}
}

func (m *model) acknowledge(t *rapid.T, member string) {
	if m.end == 0 {
		return
	}
	first := rapid.Int64Range(max(0, m.start-3), m.end-1).Draw(t, "first")
	j := AckBatch{First: first, Last: min(m.end-1, first+rapid.Int64Range(0, 9).Draw(t, "length"))}
	n := 1
	if rapid.Bool().Draw(t, "each") {
		n = int(j.Last - j.First + 1)
	}
	j.Types = rapid.SliceOfN(rapid.Int8Range(0, 4), n, n).Draw(t, "verdicts")
	may := true
	for o := max(j.First, m.start); o <= j.Last; o++ {
		may = may && m.holder[o] == member
	}
	start := m.start
	err := m.Acknowledge(m.now, member, []AckBatch{j})
	if may != (err == nil) || err != nil && err != kerr.InvalidRecordState {
		t.Fatalf("%s says %v of %d-%d: %v, and may: %v", member, j.Types, j.First, j.Last, err, may)
	}
	for o := max(j.First, start); o <= j.Last && may; o++ {
		switch j.typeAt(o) {
		case Renew:
			m.until[o] = m.now + locked
		case Release:
			m.free(o)
		case Reject:
			m.giveUp(o)
		default:
			delete(m.holder, o)
			delete(m.until, o)
			m.over[o] = true
		}
	}
}

// drain has all records delivered that there are, and done with.
func (m *model) drain(t *rapid.T) {
	for range 100 * (len(m.log) + 1) {
		m.now += nearHorizonMS
		for m.Expire(m.now) {
		}
		m.save()
		m.BeginDeadLetters()
		m.CompleteDeadLetters(m.end)
		first, ok := m.Next()
		if !ok || first >= int64(len(m.log)) {
			if m.start >= int64(len(m.log)) {
				return
			}
			continue
		}
		last := min(first+9, int64(len(m.log))-1)
		if m.NeedsScan(first, last) {
			m.SetDeliveryTimes(m.now, first, last+1, m.read(t, first, last+1))
		}
		for _, b := range m.Acquire(m.now, &Fetch{Member: "last"}, first, last, 10) {
			for o := b.First; o <= b.Last; o++ {
				if m.over[o] || m.config.DelayedDelivery && b.Count == 1 && m.log[o] > m.now {
					t.Fatalf("at %d offset %d is delivered, due at %d, over %v", m.now, o, m.log[o], m.over[o])
				}
				m.over[o] = true
			}
			if err := m.Acknowledge(m.now, "last", []AckBatch{{b.First, b.Last, []int8{int8(Accept)}}}); err != nil {
				t.Fatal(err)
			}
		}
	}
	t.Fatalf("of %d records not all are delivered: %+v", len(m.log), m.runs)
}

// check holds a partition against its model.
func (m *model) check(t *rapid.T) {
	at, open := m.start, 0
	for i, r := range m.runs {
		if r.First != at || r.Last < r.First || i == 0 && r.State.isComplete() {
			t.Fatalf("the runs are %+v from %d on", m.runs, m.start)
		}
		for ; at <= r.Last; at++ {
			if r.isDeferred() {
				if m.over[at] != (m.log[at] < r.due) || m.count[at] > 0 && !m.over[at] || m.owes[at] {
					t.Fatalf("offset %d is due at %d, over %v, and put off by %+v", at, m.log[at], m.over[at], r)
				}
				continue
			}
			until := m.until[at]
			if r.due > 0 {
				until = m.log[at] + clockToleranceMS
			}
			if m.holder[at] != "" || m.count[at] > 0 && !m.over[at] {
				open++
			}
			if r.State.isComplete() != m.over[at] || (r.State == Archiving) != m.owes[at] || r.member != m.holder[at] || r.Count != m.count[at] && !m.over[at] || r.deadline != until {
				t.Fatalf("offset %d: %+v, want %q until %d, over %v, after %d", at, r, m.holder[at], until, m.over[at], m.count[at])
			}
		}
	}
	if at != m.end || open > most {
		t.Fatalf("from %d to %d, known to %d, %d under way, in %d runs", m.start, m.end, at, open, len(m.runs))
	}
	for o := range m.start {
		if !m.over[o] {
			t.Fatalf("offset %d is lost: the start is %d", o, m.start)
		}
	}
}

// A record is with one member at a time, is never lost, never comes again once it is done with,
// and its deliveries are counted; whoever leads next, all that was saved counts.
func TestRecordsAreDelivered(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := newModel(rapid.Bool().Draw(t, "letters"), rapid.Bool().Draw(t, "timed"), rapid.SampledFrom([]int64{0, 0, 20}).Draw(t, "pause"))
		member := func() string { return rapid.SampledFrom([]string{"a", "b", "c"}).Draw(t, "member") }
		t.Repeat(map[string]func(*rapid.T){
			"acquire":     func(t *rapid.T) { m.acquire(t, member()) },
			"acknowledge": func(t *rapid.T) { m.acknowledge(t, member()) },
			"release": func(*rapid.T) {
				who := member()
				m.Release(m.now, who)
				for o, has := range m.holder {
					if has == who {
						m.free(o)
					}
				}
			},
			"pass": func(t *rapid.T) {
				m.now += rapid.OneOf(rapid.Int64Range(1, locked), rapid.Int64Range(nearHorizonMS, 3*nearHorizonMS)).Draw(t, "ms")
				due := m.NextDeadline()
				some := m.Expire(m.now)
				for o, until := range m.until {
					if due == 0 || due > until {
						t.Fatalf("due at %d, offset %d at %d", due, o, until)
					}
					if until > m.now {
						continue
					}
					if !some {
						t.Fatalf("offset %d is not taken back", o)
					}
					if delete(m.until, o); m.holder[o] != "" {
						m.free(o)
					}
				}
			},
			"skip": func(t *rapid.T) {
				first, ok := m.Next()
				if !ok {
					return
				}
				last := min(first+rapid.Int64Range(0, 5).Draw(t, "more"), m.start+most-1)
				m.read(t, first, last+1)
				m.Skip(first, last)
				for o := first; o <= last; o++ {
					m.log[o] = 0
					if m.holder[o] == "" && !m.owes[o] {
						delete(m.until, o)
						m.over[o] = true
					}
				}
			},
			"move": func(*rapid.T) {
				if s, changed := m.Save(); changed {
					m.durable = s
					m.OnSaved()
				} else if s := m.saved(); s.Start != m.durable.Start {
					t.Fatalf("%+v was not saved, but %+v", s, m.durable)
				}
				done := int32(0)
				for o := m.start; o < m.end; o++ {
					if m.over[o] {
						done++
					}
				}
				exact := m.durable.Delay == nil || len(m.durable.Delay.Deferred) == 0
				if m.durable.Start == m.start && exact && m.durable.Done != done {
					t.Fatalf("%d are said to be done with, and %d are", m.durable.Done, done)
				}
				m.Partition = New(m.config, m.durable)
				m.holder, m.until = map[int64]string{}, map[int64]int64{}
				for _, r := range m.runs { // a delivery that nothing was written after is not counted
					for o := r.First; o <= r.Last; o++ {
						m.count[o] = r.Count
					}
				}
				for o := range m.count {
					if o >= m.end {
						delete(m.count, o)
					}
				}
			},
			"toggle": func(*rapid.T) {
				c := m.config
				c.DelayedDelivery = !c.DelayedDelivery
				m.Configure(c)
			},
			"save": func(*rapid.T) { m.save() },
			"post": m.post,
			"":     m.check,
		})
		m.drain(t)
	})
}

func (m *model) saved() Saved {
	again := *m.Partition
	again.changed = true
	s, _ := again.Save()
	return s
}

// A record that comes back waits, each time longer, and comes then.
func TestRecordsWait(t *testing.T) {
	p := New(Config{LockMS: 10, MaxRecords: 100, MaxDeliveries: 9, BackoffMS: 100, MaxBackoffMS: 300}, Saved{})
	now := int64(1)
	for _, ms := range []int64{100, 200, 300, 300} {
		if got := p.Acquire(now, &Fetch{Member: "a"}, 0, 0, 1); len(got) != 1 {
			t.Fatalf("at %d a gets %+v", now, got)
		}
		p.Release(now, "a")
		if next, _ := p.Next(); next != 1 || p.NextDeadline() != now+ms || p.Expire(now+ms-1) {
			t.Errorf("at %d: next is %d, due %d", now, next, p.NextDeadline())
		}
		if now += ms; !p.Expire(now) {
			t.Errorf("the pause has no end at %d", now)
		}
	}
}

// A dead letter is owed once the decision to write it is durable, and until it is written, whoever
// leads.
func TestLettersAreOwed(t *testing.T) {
	c := Config{LockMS: 10, MaxRecords: 100, MaxDeliveries: 1, DeadLetters: true}
	p := New(c, Saved{})
	p.Acquire(0, &Fetch{Member: "a"}, 0, 3, 4)
	if err := p.Acknowledge(1, "a", []AckBatch{{0, 1, []int8{3}}, {2, 2, []int8{2}}, {3, 3, []int8{1}}}); err != nil {
		t.Fatal(err)
	}
	letters := func(what string, p *Partition, want ...DeadLetter) {
		t.Helper()
		if got := p.BeginDeadLetters(); !slices.Equal(got, want) {
			t.Errorf("%s: %+v, want %+v", what, got, want)
		}
	}
	letters("nothing is written", p)
	s, _ := p.Save()
	letters("it is being written", p)
	p.OnSaved()
	rejected, tooOften := DeadLetter{Batch{0, 1, Archiving, 1}, true}, DeadLetter{Batch{2, 2, Archiving, 1}, false}
	letters("it is written", p, rejected, tooOften)
	letters("they are under way", p)
	p.CompleteDeadLetters(1)
	letters("some are written", p, DeadLetter{Batch{1, 1, Archiving, 1}, true}, tooOften)
	letters("another leads", New(c, s), DeadLetter{Batch{0, 2, Archiving, 1}, false})
	p.CompleteDeadLetters(3)
	if s, _ := p.Save(); s.Start != 4 || len(s.Batches) > 0 {
		t.Errorf("all is done with, and saved is %+v", s)
	}
}

// The log may begin behind what was acquired: that is given up, whoever has it.
func TestWhatIsNotInTheLogIsGivenUp(t *testing.T) {
	p := New(Config{LockMS: 10, MaxRecords: 100, MaxDeliveries: 5}, Saved{Start: 10})
	p.Acquire(0, &Fetch{Member: "a"}, 10, 19, 100)
	p.Trim(15)
	if err := p.Acknowledge(1, "a", []AckBatch{{10, 19, []int8{1}}}); err != nil || p.start != 20 {
		t.Errorf("%v, from %d on", err, p.start)
	}
	p.Trim(40)
	if next, ok := p.Next(); next != 40 || !ok {
		t.Errorf("next is %d", next)
	}
	s, changed := p.Save()
	if !changed || s.Start != 40 || len(s.Batches) != 0 {
		t.Errorf("saved %+v", s)
	}
}

// The log may end before what is known of it, when what was behind was lost: members get what is
// written there then, and the next leader knows that too.
func TestWhatWasLostIsForgotten(t *testing.T) {
	for _, c := range []struct {
		saved Saved
		want  Saved // once the log ends at 10
	}{
		{Saved{Start: 100}, Saved{Start: 10}},
		{Saved{Start: 5, Batches: []Batch{{5, 7, Available, 1}, {8, 20, Acknowledged, 1}, {21, 30, Available, 1}}}, Saved{Start: 5, Done: 2, Batches: []Batch{{5, 7, Available, 1}, {8, 9, Acknowledged, 1}}}},
		{Saved{Start: 5, Batches: []Batch{{5, 30, Archiving, 1}}}, Saved{Start: 5, Batches: []Batch{{5, 9, Archiving, 1}}}},
	} {
		p := New(Config{LockMS: 10, MaxRecords: 100, MaxDeliveries: 5, DeadLetters: true}, c.saved)
		some := p.Truncate(10)
		got, changed := p.Save()
		if !some || !changed || got.Start != c.want.Start || got.Done != c.want.Done || !slices.Equal(got.Batches, c.want.Batches) {
			t.Errorf("%+v: saved %+v", c.saved, got)
		}
		if p.Truncate(10) || p.changed {
			t.Errorf("%+v: it is cut twice", c.saved)
		}
		all := p.Acquire(1, &Fetch{Member: "a"}, 10, 12, 10)
		if len(all) != 1 || all[0] != (Batch{10, 12, Acquired, 1}) {
			t.Errorf("%+v: handed out %+v", c.saved, all)
		}
	}
}

func TestVerdictsAreChecked(t *testing.T) {
	for _, all := range [][]AckBatch{
		{{5, 4, []int8{1}}}, {{-1, 4, []int8{1}}}, {{0, 4, nil}}, {{0, 4, []int8{1, 1}}}, {{0, 4, []int8{5}}}, {{0, 4, []int8{-1}}}, {{0, 4, []int8{4}}},
		{{0, 4, []int8{1}}, {4, 5, []int8{1}}},
	} {
		if err := ValidateAcks(all, false); err != kerr.InvalidRequest {
			t.Errorf("%v: %v", all, err)
		}
	}
	if err := ValidateAcks([]AckBatch{{0, 4, []int8{4}}, {5, 6, []int8{0, 3}}}, true); err != nil {
		t.Error(err)
	}
}

// What is written says nothing of who has a record, and as little as possible.
func TestSavedIsShort(t *testing.T) {
	p := New(Config{LockMS: 10, MaxRecords: 100, MaxDeliveries: 5}, Saved{})
	p.Acquire(0, &Fetch{Member: "a"}, 0, 9, 5)
	p.Acquire(0, &Fetch{Member: "b"}, 5, 9, 5)
	if _, changed := p.Save(); changed {
		t.Error("a delivery alone is written")
	}
	if err := p.Acknowledge(1, "b", []AckBatch{{7, 7, []int8{1}}}); err != nil {
		t.Fatal(err)
	}
	s, _ := p.Save()
	want := []Batch{{0, 6, Available, 1}, {7, 7, Acknowledged, 1}, {8, 9, Available, 1}}
	if s.Start != 0 || s.Done != 1 || !slices.Equal(s.Batches, want) {
		t.Errorf("%+v", s)
	}
}

// A record that is given up has its letter written even if the log does not have it any more.
func TestTheLogIsCutBeforeTheLettersAreWritten(t *testing.T) {
	p := New(Config{LockMS: locked, MaxRecords: most, MaxDeliveries: deliveries, DeadLetters: true}, Saved{})
	p.Acquire(1, &Fetch{Member: "a"}, 0, 9, 10)
	if err := p.Acknowledge(1, "a", []AckBatch{{2, 3, []int8{int8(Reject)}}, {5, 5, []int8{int8(Release)}}}); err != nil {
		t.Fatal(err)
	}
	p.Save()
	p.Trim(8)
	p.OnSaved()
	letters := p.BeginDeadLetters()
	if len(letters) != 1 || letters[0].First != 2 || letters[0].Last != 3 {
		t.Fatalf("letters of %+v", letters)
	}
	if next, _ := p.Next(); next < 8 {
		t.Errorf("offset %d is to be delivered, which is not in the log", next)
	}
	p.CompleteDeadLetters(4)
	if p.Release(1, "a"); p.start < 8 {
		p.Trim(8)
	}
	if p.start != 8 {
		t.Errorf("it begins at %d: %+v", p.start, p.runs)
	}
}

package sharepartition

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/actors/instrument/tracing"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/sharedelivery"
)

// trail keeps the spans that are recorded.
type trail struct {
	tracer *tracing.Tracer
	mu     sync.Mutex
	all    []tracing.Span
}

func (r *trail) record(s tracing.Span) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.all = append(r.all, s)
}

// shared returns what was recorded of the share group since the last call: the name of each span,
// below which, and what it says.
func (r *trail) shared(below map[tracing.SpanID]string) (said []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, s := range r.all {
		if d := s.Delivery; d != nil {
			said = append(said, fmt.Sprintf("%s %s: %s has %d of %d-%d", below[s.Parent], s.Name, d.Member, d.Records, s.Location.Offset, d.Last)+s.Error)
		}
	}
	r.all = nil
	return said
}

// traced writes records that are traced below a span.
func (d *desk) traced(n int, root tracing.Context) {
	d.Helper()
	done := make(chan replica.AppendResult, 1)
	d.at.Replica.Append(&replica.AppendRequest{
		Batches: batch.Build(make([]batch.Record, n)), Epoch: -1, Done: func(a replica.AppendResult) { done <- a },
		Trace: &tracing.RequestTrace{Context: root, Name: "produce", Tracer: d.trail.tracer},
	})
	if a := <-done; a.Err != nil {
		d.Fatal(a.Err)
	}
}

// acquire takes records, and returns the spans of the traced ones among them.
func (d *desk) acquire(member string) []tracing.Span {
	got := make(chan FetchResult, 1)
	d.Fetch(d.at, &FetchRequest{Member: member, Settings: d.settings(), MaxBytes: 1 << 20, MaxRecords: 100, Done: func(t FetchResult) { got <- t }})
	return (<-got).Traced
}

// One trace leads from a record to everybody who had it, and to what became of it.
func TestATracedRecordIsShared(t *testing.T) {
	d := open(t)
	clock := &stopped{is: d.startTime}
	d.options.Runtime = clock
	root, below := tracing.Context{Trace: tracing.TraceID{1}, Span: tracing.SpanID{9}}, map[tracing.SpanID]string{}
	know := func(all []tracing.Span, want ...string) {
		t.Helper()
		var got []string
		for _, s := range all {
			below[s.Span] = fmt.Sprint("acquire ", s.Delivery.Count)
			got = append(got, fmt.Sprintf("%d-%d", s.Location.Offset, s.Delivery.Last))
			if s.Parent != root.Span || s.Trace != root.Trace || s.Name != "acquire" || s.Delivery.Group != "g" || s.Location.Topic != "jobs" || s.Location.RaftGroup == 0 {
				t.Errorf("acquired by %+v, %+v", s, s.Delivery)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("traced are %v, want %v", got, want)
		}
	}
	said := func(want ...string) {
		t.Helper()
		if got := d.trail.shared(below); !slices.Equal(got, want) {
			t.Errorf("recorded:\n%q, want\n%q", got, want)
		}
	}
	d.produce(1)
	d.traced(5, root)
	d.admit("a")
	d.admit("b")
	know(d.acquire("a"), "1-5")
	if err := d.report("a", []sharedelivery.AckBatch{{First: 0, Last: 5, Types: []int8{1, 1, 2, 3, 4, 2}}}); err != nil {
		t.Fatal(err)
	}
	said("acquire 1 accept: a has 1 of 1-1", "acquire 1 release: a has 2 of 2-5", "acquire 1 reject: a has 1 of 3-3", "acquire 1 renew: a has 1 of 4-4")

	<-d.letters
	(<-d.ending)(4)
	d.RemoveMember("g", "a")
	d.lock = 50
	know(d.acquire("b"), "2-2", "4-5")
	said("acquire 1 dead letter: a has 1 of 3-3", "acquire 1 leave: a has 1 of 4-4")

	d.lock = time.Hour.Milliseconds()
	clock.pass(t, 50*time.Millisecond)
	var again []tracing.Span
	d.until("b gets again what it had", func(wake func()) func() { return d.Watch(d.at, "b", wake) }, func() bool {
		again = d.acquire("b")
		return len(again) > 0
	})
	said("acquire 2 expire: b has 1 of 2-2", "acquire 2 expire: b has 2 of 4-5")
	know(again, "2-2", "4-5")

	d.failing.Store(true)
	err := d.accept("b", 2, 2)
	if got := d.trail.shared(below); len(got) != 1 || got[0] == "acquire 3 accept: b has 1 of 2-2" {
		t.Errorf("what is not kept (%v) is recorded as %q", err, got)
	}
}

// A trace shows dead letters, also of what was given back too often, and whether they are lost.
func TestADeadLetterIsTraced(t *testing.T) {
	r := &trail{}
	at := traces{tracer: tracing.NewTracer(0, r.record)}
	s := &Settings{Config: sharedelivery.Config{MaxDeliveries: 2, DeadLetters: true}}
	for i := range int64(3) {
		at.held.keep(hold{first: i, last: i, member: "a", count: int16(i + 1)})
	}
	at.left("a", s)
	order := []sharedelivery.DeadLetter{{Batch: sharedelivery.Batch{First: 1, Last: 2}}}
	r.shared(nil)
	at.posted(&deadLetterResult{ranges: order, upto: 1})
	at.posted(&deadLetterResult{ranges: order, upto: 2})
	at.posted(&deadLetterResult{ranges: order, upto: 3, dropErr: errors.New(" lost")})
	want := []string{" dead letter: a has 1 of 1-1", " dead letter: a has 1 of 2-2 lost"}
	if got := r.shared(nil); !slices.Equal(got, want) || len(at.held)+len(at.owed) > 0 {
		t.Errorf("recorded %q, want %q; left are %v, %v", got, want, at.held, at.owed)
	}
}

// TestARecordIsInOneHold: whatever is taken out of what members have, the rest stays.
func TestARecordIsInOneHold(t *testing.T) {
	const most = 60
	rapid.Check(t, func(t *rapid.T) {
		var all holds
		var has [most]bool
		for range rapid.IntRange(1, 20).Draw(t, "changes") {
			first, last := rapid.Int64Range(0, most-1).Draw(t, "first"), rapid.Int64Range(0, most-1).Draw(t, "last")
			keep := first <= last && rapid.Bool().Draw(t, "keep")
			n := int64(0)
			for _, h := range all.cut(first, last) {
				n += h.last - h.first + 1
			}
			for i := first; i <= last; i++ {
				if has[i] {
					n--
				}
				has[i] = keep
			}
			if keep {
				all.keep(hold{first: first, last: last})
			}
			var left [most]bool
			for _, h := range all {
				for i := h.first; i <= h.last; i++ {
					n += map[bool]int64{true: 1}[left[i]]
					left[i] = true
				}
			}
			if n != 0 || left != has {
				t.Fatalf("%d too many; left are %v, want %v", n, left, has)
			}
		}
	})
}

// What is followed at once is bounded, and what is not traced costs nothing.
func TestTracesAreCheap(t *testing.T) {
	var many holds
	for i := range int64(2 * holdsKept) {
		many.keep(hold{first: 3 * i, last: 3*i + 2})
	}
	for i := range int64(2 * holdsKept) {
		many.cut(3*i+1, 3*i+1)
	}
	if len(many) != holdsKept || many[holdsKept-1].last != 6*holdsKept-1 {
		t.Errorf("%d are kept up to %v", len(many), many[len(many)-1])
	}
	var none traces
	view, take, out := &replica.View{}, &FetchRequest{Member: "a"}, &FetchResult{Acquired: []sharedelivery.Batch{acquired(0, 9, 1)}}
	report := &AckRequest{Member: "a", Acks: []sharedelivery.AckBatch{{Last: 9, Types: []int8{1}}}}
	if n := testing.AllocsPerRun(100, func() {
		none.trim(5)
		none.acquired(1, take, view, out)
		none.reported(1, report)
		none.expired(1, &report.Settings)
		none.left("a", &report.Settings)
		none.posted(&deadLetterResult{})
		none.forget()
	}); n != 0 {
		t.Errorf("%g allocations for what is not traced", n)
	}
}

// A report may speak of any number of records that are done with: they are not gone through.
func TestWhatIsDoneWithIsNotFollowed(t *testing.T) {
	said := make([]int8, 1000)
	for i := range said {
		said[i] = int8(sharedelivery.Accept) + int8(i%2)
	}
	all := holds{{first: 7000, last: 7010}, {first: 5000, last: 5001}}
	for first, want := range map[int64]int{0: 0, 4000: 0, 4001: 1, 4002: 2, 5000: 1000} {
		n := 0
		all.judged([]sharedelivery.AckBatch{{First: first, Last: first + 999, Types: said}}, func(int64, int64, sharedelivery.AckType) { n++ })
		if n != want {
			t.Errorf("%d parts of a report from %d on are followed, want %d", n, first, want)
		}
	}
}

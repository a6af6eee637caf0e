package sharepartition

import (
	"math"
	"slices"

	"github.com/troupe-mq/troupe/actors/instrument/latency"
	"github.com/troupe-mq/troupe/actors/instrument/tracing"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/sharedelivery"
)

// traces follows the traced records that members have. The actor owns it. While nothing is traced
// it holds nothing, and each of its methods looks at the length of a list.
//
//	produce ─ acquire ┬ renew, accept, release, reject  said by the member, until durable
//	                  ├ expire, leave                   it says nothing in time, or is gone
//	                  └ dead letter                     decided upon → written, or given up
type traces struct {
	tracer *tracing.Tracer // nil while tracing is off
	place  Target
	held   holds // what members have
	owed   holds // what dead letters are to be written of
}

// hold are traced records that a member has, or had.
type hold struct {
	first, last int64
	of          tracing.Context // of the acquisition
	member      string
	count       int16             // how often they were delivered
	since       latency.Timestamp // where the next span begins
	until       int64             // the member has them, by the actor's clock
}

// holds are in no order. A record is in one of them at most.
type holds []hold

// Bounds of what is followed: of more, the newest are.
const (
	holdsKept = 256
	mostTaken = 64 // spans of one Take
)

// keep adds a hold.
func (h *holds) keep(one hold) {
	*h = append(*h, one)
	h.bound()
}

func (h *holds) bound() {
	if more := len(*h) - holdsKept; more > 0 {
		*h = slices.Delete(*h, 0, more)
	}
}

// cut takes out what there is from one offset to another, and returns it.
func (h *holds) cut(first, last int64) (out []hold) {
	if last < first {
		return nil
	}
	for i := 0; i < len(*h); i++ {
		is := (*h)[i]
		if is.last < first || is.first > last {
			continue
		}
		var rest []hold
		if is.first < first {
			rest = append(rest, is.part(is.first, first-1))
		}
		if is.last > last {
			rest = append(rest, is.part(last+1, is.last))
		}
		out = append(out, is.part(max(is.first, first), min(is.last, last)))
		*h = slices.Replace(*h, i, i+1, rest...)
		i += len(rest) - 1
	}
	h.bound()
	return out
}

// take takes out those that a condition holds for, and returns them.
func (h *holds) take(which func(*hold) bool) (out []hold) {
	*h = slices.DeleteFunc(*h, func(is hold) bool {
		taken := which(&is)
		if taken {
			out = append(out, is)
		}
		return taken
	})
	return out
}

// judged calls f with what is said of the records behind the first that is held. Of those before it
// a report may speak however much it likes: they are done with.
func (h holds) judged(all []sharedelivery.AckBatch, f func(first, last int64, v sharedelivery.AckType)) {
	from := int64(math.MaxInt64)
	for i := range h {
		from = min(from, h[i].first)
	}
	for _, j := range all {
		j.ForEachRange(from, f)
	}
}

func (h hold) part(first, last int64) hold {
	h.first, h.last = first, last
	return h
}

// forget drops what is followed: the records come again, and are acquired anew.
func (t *traces) forget() { t.held, t.owed = nil, nil }

// trim drops what is not in the log any more.
func (t *traces) trim(start int64) {
	if len(t.held) > 0 {
		t.held.cut(0, start-1)
	}
}

// span begins one about records in the hands of a member, below another.
func (t *traces) span(h *hold, name string) tracing.Span {
	at := tracing.Location{Topic: t.place.Name, Partition: t.place.Partition, Offset: h.first}
	if t.place.Replica != nil {
		at.RaftGroup, at.Replica = uint64(t.place.Replica.RaftGroup), uint64(t.place.Replica.Replica)
	}
	return tracing.Span{
		Context: h.of.NewChild(), Parent: h.of.Span, Name: name, Begin: h.since, Location: at,
		Delivery: &tracing.Delivery{Group: t.place.Group, Member: h.member, Last: h.last, Records: h.last - h.first + 1, Count: h.count},
	}
}

// acquired follows the traced ones among the records that a member takes.
func (t *traces) acquired(now int64, by *FetchRequest, v *replica.View, out *FetchResult) {
	if !v.HasTraces() {
		return
	}
	at := latency.Now()
	for _, a := range out.Acquired {
		for _, r := range v.TracedRanges(a.First, a.Last+1) {
			if len(out.Traced) == mostTaken {
				return
			}
			h := hold{first: max(a.First, r.Base), last: min(a.Last, r.Next-1), of: r.Context, member: by.Member, count: a.Count, since: at, until: now + by.LockMS}
			s := t.span(&h, "acquire")
			h.of = s.Context
			t.held.keep(h)
			out.Traced = append(out.Traced, s)
		}
	}
}

// ended are spans that end together. There is one for all that is said in one way of the records
// of one acquisition, so that a report costs no more than a few for each.
type ended struct {
	*traces
	kind tracing.Kind
	all  []tracing.Span
}

func (e *ended) add(name string, h hold) {
	for i := range e.all {
		if s := &e.all[i]; s.Parent == h.of.Span && s.Name == name {
			s.Location.Offset, s.Delivery.Last = min(s.Location.Offset, h.first), max(s.Delivery.Last, h.last)
			s.Delivery.Records += h.last - h.first + 1
			return
		}
	}
	e.all = append(e.all, e.span(&h, name))
}

func (e *ended) record(failed string) {
	now := latency.Now()
	for _, s := range e.all {
		s.Kind, s.End, s.Error = e.kind, now, failed
		e.tracer.Record(s)
	}
}

// verdicts are the names of what members say.
var verdicts = [...]string{sharedelivery.Gap: "gap", sharedelivery.Accept: "accept", sharedelivery.Release: "release", sharedelivery.Reject: "reject", sharedelivery.Renew: "renew"}

// reported follows a report that counts until its member is told so.
func (t *traces) reported(now int64, r *AckRequest) {
	if len(t.held) > 0 {
		t.follow(now, r)
	}
}

func (t *traces) follow(now int64, r *AckRequest) {
	e, at := &ended{traces: t, kind: tracing.Server}, latency.Now()
	t.held.judged(r.Acks, func(first, last int64, v sharedelivery.AckType) {
		for _, h := range t.held.cut(first, last) {
			had := h.since
			h.since = at
			e.add(verdicts[v], h)
			switch v {
			case sharedelivery.Renew:
				h.since, h.until = had, now+r.LockMS
				t.held.keep(h)
			case sharedelivery.Release:
				t.back(h, &r.Settings)
			case sharedelivery.Reject:
				t.owe(h, &r.Settings)
			}
		}
	})
	if len(e.all) == 0 {
		return
	}
	done := r.Done
	r.Done = func(err *protocol.Error) {
		failed := ""
		if err != nil {
			failed = err.Error()
		}
		e.record(failed)
		done(err)
	}
}

// back is told of records that are delivered again, unless that was done often enough.
func (t *traces) back(h hold, s *Settings) {
	if h.count >= s.MaxDeliveries {
		t.owe(h, s)
	}
}

// owe follows records that are given up until their dead letters are written.
func (t *traces) owe(h hold, s *Settings) {
	if s.DeadLetters {
		h.since = latency.Now()
		t.owed.keep(h)
	}
}

// expired ends what members have had for too long.
func (t *traces) expired(now int64, s *Settings) {
	if len(t.held) > 0 {
		t.lost("expire", s, func(h *hold) bool { return h.until <= now })
	}
}

// left ends what a member had that is gone.
func (t *traces) left(member string, s *Settings) {
	if len(t.held) > 0 {
		t.lost("leave", s, func(h *hold) bool { return h.member == member })
	}
}

func (t *traces) lost(name string, s *Settings, which func(*hold) bool) {
	e := &ended{traces: t}
	for _, h := range t.held.take(which) {
		e.add(name, h)
		t.back(h, s)
	}
	e.record("")
}

// posted ends what dead letters are written of, or will not be.
func (t *traces) posted(m *deadLetterResult) {
	if len(t.owed) == 0 {
		return
	}
	e, failed := &ended{traces: t}, ""
	if m.dropErr != nil {
		failed = m.dropErr.Error()
	}
	for _, l := range m.ranges {
		for _, h := range t.owed.cut(l.First, min(l.Last, m.upto-1)) {
			e.add("dead letter", h)
		}
	}
	e.record(failed)
}

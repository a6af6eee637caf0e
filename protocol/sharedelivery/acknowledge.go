package sharedelivery

import "github.com/twmb/franz-go/pkg/kerr"

// Verdict is what a member says of a record that it had, by Kafka's numbers.
type Verdict int8

// The verdicts. Gap is of an offset without a record.
const (
	Gap     Verdict = 0
	Accept  Verdict = 1
	Release Verdict = 2
	Reject  Verdict = 3
	Renew   Verdict = 4
)

// Judged are offsets with what a member says of them: one verdict for all, or one for each.
type Judged struct {
	First, Last int64
	Verdicts    []int8
}

// of returns what is said of an offset.
func (j Judged) of(offset int64) Verdict {
	if len(j.Verdicts) == 1 {
		return Verdict(j.Verdicts[0])
	}
	return Verdict(j.Verdicts[offset-j.First])
}

// Each calls f with the parts, from an offset on, of which one thing is said.
func (j Judged) Each(from int64, f func(first, last int64, v Verdict)) {
	for first := max(j.First, from); first <= j.Last; {
		last, v := j.Last, j.of(first)
		if len(j.Verdicts) > 1 {
			for last = first; last < j.Last && j.of(last+1) == v; last++ {
			}
		}
		f(first, last, v)
		first = last + 1
	}
}

// Check tells why a member's verdicts cannot be ones, nil if they can.
func Check(all []Judged, renewal bool) *kerr.Error {
	next := int64(0)
	for _, j := range all {
		n := int64(len(j.Verdicts))
		if j.First < next || j.Last < j.First || n == 0 || n != 1 && n != j.Last-j.First+1 {
			return kerr.InvalidRequest
		}
		next = j.Last + 1
		for _, v := range j.Verdicts {
			if v < int8(Gap) || v > int8(Renew) || Verdict(v) == Renew && !renewal {
				return kerr.InvalidRequest
			}
		}
	}
	return nil
}

// Acknowledge takes what a member says of records that it has, all of it or nothing: it may have
// kept some of them for too long. What lies before the start is done with already.
func (p *Partition) Acknowledge(now int64, member string, all []Judged) *kerr.Error {
	for _, j := range all {
		if j.Last >= p.end {
			return kerr.InvalidRequest
		}
		if j.Last < p.start {
			continue // of those there may be any number
		}
		for _, r := range p.runs {
			if r.First <= j.Last && r.Last >= j.First && (r.State != Acquired || r.member != member) {
				return kerr.InvalidRecordState
			}
		}
	}
	for _, j := range all {
		j.Each(p.start, func(first, last int64, v Verdict) { p.judge(now, first, last, v) })
	}
	return nil
}

func (p *Partition) judge(now, first, last int64, v Verdict) {
	p.each(first, last, func(*run) bool { return true }, func(r *run) {
		switch v {
		case Renew:
			r.until = now + p.config.LockMS
			return
		case Release:
			p.giveBack(now, r)
			return
		case Accept:
			r.State = Acknowledged
		case Reject:
			p.giveUp(r, true)
		default:
			r.State = Archived
		}
		r.member, r.until, p.changed = "", 0, true
	})
}

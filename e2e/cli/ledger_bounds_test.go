//go:build diagnosis

package cli

import (
	"fmt"
	"time"
)

// period contains an instant that the test cannot observe directly, such as the time at which a
// broker handled a request. Its ends are clock readings before and after the operation.
type period struct{ begin, end time.Time }

func periodSince(begin time.Time) period { return period{begin: begin, end: time.Now()} }

// bounds is the closed range of the values that a figure can have.
type bounds struct{ low, high float64 }

func exactly[N int | int32 | int64 | float64](n N) bounds {
	return bounds{low: float64(n), high: float64(n)}
}

func (b bounds) plus(c bounds) bounds { return bounds{low: b.low + c.low, high: b.high + c.high} }

func (b bounds) minus(c bounds) bounds { return bounds{low: b.low - c.high, high: b.high - c.low} }

// or returns the bounds of a figure that is one of two figures.
func (b bounds) or(c bounds) bounds { return bounds{low: min(b.low, c.low), high: max(b.high, c.high)} }

// atLeast returns the bounds of the greater of two figures.
func (b bounds) atLeast(c bounds) bounds {
	return bounds{low: max(b.low, c.low), high: max(b.high, c.high)}
}

// within allows for a precision, such as that of rounding.
func (b bounds) within(precision float64) bounds {
	return bounds{low: b.low - precision, high: b.high + precision}
}

func (b bounds) contains(n float64) bool { return b.low <= n && n <= b.high }

func (b bounds) String() string {
	if b.low == b.high {
		return fmt.Sprintf("%.12g", b.low)
	}
	return fmt.Sprintf("%.1f to %.1f", b.low, b.high)
}

// unixSeconds returns the bounds of a time in p.
func (p period) unixSeconds() bounds {
	return bounds{low: float64(p.begin.UnixMilli()) / 1000, high: float64(p.end.UnixMilli()+1) / 1000}
}

// increment is an amount that a broker counted at some time in a period.
type increment struct {
	period
	amount    float64
	node      int32 // 0 unless the amount belongs to one node
	uncertain bool  // the request failed, so the broker may not have counted it
}

// tally is the history of a quantity that only grows.
type tally []increment

// between returns the growth from an instant in from to an instant in to.
func (t tally) between(from, to period) (b bounds) {
	for _, i := range t {
		if !i.uncertain && i.begin.After(from.end) && i.end.Before(to.begin) {
			b.low += i.amount
		}
		if !i.end.Before(from.begin) && !i.begin.After(to.end) {
			b.high += i.amount
		}
	}
	return b
}

func (t tally) total(at period) bounds { return t.between(period{}, at) }

// onNode returns the increments that a node can have counted since it started.
func (t tally) onNode(node int32, started period) (own tally) {
	for _, i := range t {
		if i.node == node && i.end.After(started.begin) {
			i.uncertain = i.uncertain || i.begin.Before(started.begin)
			own = append(own, i)
		}
	}
	return own
}

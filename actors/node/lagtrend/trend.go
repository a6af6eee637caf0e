// Package lagtrend remembers how far consumer groups were behind, and reports whether that grows.
//
// Its nouns: a point is how far a group was behind at one time; a series are the points of one
// group, in some partitions; a keeper has the series of many. Nothing is measured here: who
// measures a group, for a page or for a scrape, leaves what it found.
//
// A series has the same number of points whether it is a minute long or a day: when it is full
// every second one goes, and the others lie twice as far apart from then on.
package lagtrend

import (
	"math"
	"time"
)

// Point is how far a group was behind at one time. JSON between nodes.
type Point struct {
	At      int64 `json:"At"` // ms since the epoch
	Records int64 `json:"Records"`
}

// Series are points in the order of time.
type Series []Point

const (
	// mostPoints is how many a series has.
	mostPoints = 120
	// nearest is how near they are at first, in ms.
	nearest = 4000
)

// add returns the series with another point, and how far points lie apart from then on. The last
// one is always that of the latest measurement.
func (s Series) add(p Point, apart int64) (Series, int64) {
	if n := len(s); n > 0 && p.At <= s[n-1].At {
		return s, apart // clocks go back
	}
	if n := len(s); n > 1 && s[n-1].At-s[n-2].At < apart {
		s = s[:n-1]
	}
	if s = append(s, p); len(s) <= mostPoints {
		return s, apart
	}
	half := s[:0]
	for i := range s {
		if i%2 == 0 { // the first and the last stay: there is one more than mostPoints
			half = append(half, s[i])
		}
	}
	return half, 2 * apart
}

// Direction is where a series goes.
type Direction string

// The directions.
const (
	Unknown   Direction = ""
	Steady    Direction = "steady"
	Growing   Direction = "growing"
	Shrinking Direction = "shrinking"
)

// Course is how a series went on lately.
type Course struct {
	Direction
	For  time.Duration // for how long it has been so
	Rate float64       // records a second by which it grows, or shrinks
	Left time.Duration // until nothing is left, if it shrinks on like that
}

const (
	// fewest is how many points make a course: fewer lie on a line by chance.
	fewest = 6
	// straight is how much of what a series does a line has to explain (r²).
	straight = 0.95
	// notable is which share of the most that a group was ever behind by makes a change.
	notable = 0.1
)

// Course tells where the series goes: along the longest line that its last points lie on.
func (s Series) Course() Course {
	if len(s) < fewest {
		return Course{}
	}
	var most int64
	for _, p := range s {
		most = max(most, p.Records)
	}
	last := s[len(s)-1]
	for from := range len(s) - fewest + 1 {
		slope, fits := s[from:].line()
		span := float64(last.At - s[from].At)
		if fits < straight || math.Abs(slope)*span < max(notable*float64(most), 1) {
			continue
		}
		if slope > 0 && from > 0 && s[from-1].Records >= last.Records {
			break // it was as far behind right before: it commits seldom, and so goes up and down
		}
		c := Course{Direction: Growing, For: ms(span), Rate: 1000 * math.Abs(slope)}
		if slope < 0 {
			c.Direction, c.Left = Shrinking, ms(min(float64(last.Records)/-slope, math.MaxInt32*1000))
		}
		return c
	}
	return Course{Direction: Steady, For: ms(float64(last.At - s[0].At))}
}

func ms(n float64) time.Duration { return time.Duration(n) * time.Millisecond }

// line fits one to the points: records a millisecond, and how much of what they do it explains.
func (s Series) line() (slope, fits float64) {
	n := float64(len(s))
	var at, records float64 // on average
	for _, p := range s {
		at += float64(p.At-s[0].At) / n
		records += float64(p.Records) / n
	}
	var atAt, atRecords, recordsRecords float64
	for _, p := range s {
		x, y := float64(p.At-s[0].At)-at, float64(p.Records)-records
		atAt, atRecords, recordsRecords = atAt+x*x, atRecords+x*y, recordsRecords+y*y
	}
	if atAt == 0 || recordsRecords == 0 {
		return 0, 0
	}
	return atRecords / atAt, atRecords * atRecords / (atAt * recordsRecords)
}

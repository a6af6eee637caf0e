// Package lagtrend records the history of consumer lag and reports whether it is growing.
//
// A Point is a group's lag at one time, a Series is the points of one group and partition set, and
// a History stores many series. The package measures nothing; the node's sampler and console
// pages add their measurements.
//
// A series covers at most the most recent hour. When it is full, every second point is dropped and
// the spacing doubles.
package lagtrend

import (
	"math"
	"slices"
	"time"
)

// Point is a group's lag at one time. It is sent between nodes as JSON.
type Point struct {
	At      int64 `json:"At"` // ms since the epoch
	Records int64 `json:"Records"`
}

// Series is a list of points in time order.
type Series []Point

const (
	// maxPoints is the maximum length of a series.
	maxPoints = 120
	// maxAgeMS is the maximum age of a point relative to the latest point.
	maxAgeMS = 60 * 60 * 1000
	// initialSpacingMS is the initial minimum interval between points.
	initialSpacingMS = 4000
)

// add appends p and returns the series and its new spacing. The last point is always the latest
// measurement.
func (s Series) add(p Point, spacing int64) (Series, int64) {
	if n := len(s); n > 0 && p.At <= s[n-1].At {
		return s, spacing // the clock moved backward
	}

	s = slices.DeleteFunc(s, func(old Point) bool { return p.At-old.At > maxAgeMS })

	// The previous last point was stored only because it was the latest, unless it is far enough
	// from its predecessor.
	if n := len(s); n > 1 && s[n-1].At-s[n-2].At < spacing {
		s = s[:n-1]
	}
	s = append(s, p)
	if len(s) <= maxPoints {
		return s, spacing
	}

	half := s[:0]
	for i := range s {
		if i%2 == 0 { // the length is odd, so the first and last points are retained
			half = append(half, s[i])
		}
	}
	return half, 2 * spacing
}

// Direction classifies the change in lag.
type Direction string

// Trend directions. Unknown means that the series is too short.
const (
	Unknown   Direction = ""
	Steady    Direction = "steady"
	Growing   Direction = "growing"
	Shrinking Direction = "shrinking"
)

// Trend describes the recent change in lag.
type Trend struct {
	Direction
	For  time.Duration // duration of the trend
	Rate float64       // absolute change in records per second
	Left time.Duration // estimated time until zero lag, if shrinking
}

const (
	// minTrendPoints is the minimum number of points in a trend. Fewer may be linear by chance.
	minTrendPoints = 6
	// minRSquared is the minimum coefficient of determination (r²) of the linear fit.
	minRSquared = 0.95
	// minRelativeChange is the minimum change in a trend, as a fraction of the peak lag.
	minRelativeChange = 0.1
)

// Trend returns the trend of the longest suffix of the series that fits a line.
func (s Series) Trend() Trend {
	if len(s) < minTrendPoints {
		return Trend{}
	}

	var peak int64
	for _, p := range s {
		peak = max(peak, p.Records)
	}

	last := s[len(s)-1]
	for from := range len(s) - minTrendPoints + 1 {
		slope, r2 := s[from:].linearFit()
		span := float64(last.At - s[from].At)
		change := math.Abs(slope) * span
		minChange := max(minRelativeChange*float64(peak), 1)
		if r2 < minRSquared || change < minChange {
			continue
		}
		if slope > 0 && from > 0 && s[from-1].Records >= last.Records {
			break // sawtooth from infrequent commits: the lag was just as high before
		}

		trend := Trend{Direction: Growing, For: ms(span), Rate: 1000 * math.Abs(slope)}
		if slope < 0 {
			msToZero := float64(last.Records) / -slope
			trend.Direction = Shrinking
			trend.Left = ms(min(msToZero, math.MaxInt32*1000))
		}
		return trend
	}

	return Trend{Direction: Steady, For: ms(float64(last.At - s[0].At))}
}

func ms(n float64) time.Duration { return time.Duration(n) * time.Millisecond }

// linearFit returns the least-squares slope, in records per millisecond, and its r².
func (s Series) linearFit() (slope, r2 float64) {
	n := float64(len(s))
	var meanTime, meanLag float64 // meanTime is relative to the first point
	for _, p := range s {
		meanTime += float64(p.At-s[0].At) / n
		meanLag += float64(p.Records) / n
	}

	var sxx, sxy, syy float64
	for _, p := range s {
		x := float64(p.At-s[0].At) - meanTime
		y := float64(p.Records) - meanLag
		sxx += x * x
		sxy += x * y
		syy += y * y
	}

	if sxx == 0 || syy == 0 {
		return 0, 0
	}
	return sxy / sxx, sxy * sxy / (sxx * syy)
}

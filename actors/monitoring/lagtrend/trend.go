// Package lagtrend records the history of consumer lag for the console's charts.
//
// A Point is a group's lag at one time, a Series is the points of one group and partition set, and
// a History stores many series. The package measures nothing; the node's sampler and console
// pages add their measurements.
//
// A series covers at most the most recent hour. When it is full, every second point is dropped and
// the spacing doubles.
package lagtrend

import "slices"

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

package lagtrend

import (
	"fmt"
	"testing"
	"time"
)

var startTime = time.UnixMilli(1_000_000)

// sampleSeries returns a series of n measurements taken five seconds apart.
func sampleSeries(n int, lag func(i int) int64) (s Series) {
	var k History
	for i := range n {
		s, _ = k.Add(Group{Name: "g"}, startTime.Add(time.Duration(i)*5*time.Second), lag(i))
	}
	return s
}

// A series stays bounded and covers the most recent hour. The number of series is bounded
// too.
func TestHistoryIsBounded(t *testing.T) {
	for _, n := range []int{1, 2, 100, maxPoints, 1000, 20_000} {
		s := sampleSeries(n, func(i int) int64 { return int64(i) })
		first := int64(max(n-1-maxAgeMS/5000, 0))
		if s[0].Records < first || s[0].Records > min(2*first, first+12) { // within a minute, or exact if first is 0
			t.Errorf("%d measurements: series starts at measurement %d, want %d", n, s[0].Records, first)
		}
		if len(s) > maxPoints || s[len(s)-1].Records != int64(n-1) ||
			n >= maxPoints && len(s) < maxPoints/2 {
			t.Errorf("%d measurements: unexpected series of %d points from %+v to %+v", n, len(s), s[0], s[len(s)-1])
		}
	}
	var k History
	for i := range maxSeries + 10 {
		k.Add(Group{Name: fmt.Sprint(i)}, startTime.Add(time.Duration(i)*time.Second), 1)
	}
	if len(k.series) != maxSeries || k.Read(Group{Name: "9"}) != nil || k.Read(Group{Name: "10"}) == nil {
		t.Errorf("got %d series, want maxSeries with the oldest evicted", len(k.series))
	}
}

// With more groups than capacity, stored series are retained until they are no longer updated.
func TestActiveSeriesNotEvicted(t *testing.T) {
	var k History
	measure := func(at time.Duration, from, to int) {
		for i := from; i < to; i++ {
			k.Add(Group{Name: fmt.Sprint(i)}, startTime.Add(at), 1)
		}
	}
	const scrapes = 10
	for i := range scrapes {
		measure(time.Duration(i)*15*time.Second, 0, maxSeries+1000)
	}
	long := 0
	for _, s := range k.series {
		if len(s.Series) == scrapes {
			long++
		}
	}
	if long != maxSeries {
		t.Errorf("%d series have a point from every scrape, want maxSeries", long)
	}
	measure(time.Hour, maxSeries, maxSeries+1000)
	if len(k.series) != maxSeries || k.Read(Group{Name: fmt.Sprint(maxSeries)}) == nil {
		t.Errorf("got %d series, want maxSeries including the active groups", len(k.series))
	}
}

// A different partition set has a separate series. Prepend merges remote history for the same set.
func TestSeriesKeyedByPartitionSet(t *testing.T) {
	var local, remote History
	all := NewGroup("g", []string{"a-0", "a-1"})
	remote.Add(NewGroup("g", []string{"a-1", "a-0"}), startTime, 5)
	remote.Add(all, startTime.Add(time.Minute), 6)
	if s, isNew := local.Add(all, startTime.Add(10*time.Minute), 7); !isNew || len(s) != 1 {
		t.Errorf("%v %v", s, isNew)
	}
	if remote.Read(NewGroup("g", []string{"a-0"})) != nil || remote.Read(NewGroup("g", []string{"a-0,a-1"})) != nil ||
		remote.Read(NewGroup("h", []string{"a-0", "a-1"})) != nil {
		t.Error("Read returned the series of a different group or partition set")
	}
	local.Prepend(all, remote.Read(all))
	s, isNew := local.Add(all, startTime.Add(20*time.Minute), 8)
	if isNew || len(s) != 4 || s[0].Records != 5 || s[3].Records != 8 {
		t.Errorf("%v %v", s, isNew)
	}
}

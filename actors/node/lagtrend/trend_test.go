package lagtrend

import (
	"fmt"
	"testing"
	"time"
)

var began = time.UnixMilli(1_000_000)

// measured is the series of a group that is measured every five seconds.
func measured(n int, behind func(i int) int64) (s Series) {
	var k Keeper
	for i := range n {
		s, _ = k.Add(Group{Name: "g"}, began.Add(time.Duration(i)*5*time.Second), behind(i))
	}
	return s
}

func TestWhereALagGoes(t *testing.T) {
	for name, c := range map[string]struct {
		points int
		behind func(i int) int64
		want   Direction
		long   time.Duration
		rate   float64
	}{
		"too early to say":             {5, func(i int) int64 { return int64(i) }, Unknown, 0, 0},
		"nothing is left":              {50, func(int) int64 { return 0 }, Steady, 245 * time.Second, 0},
		"it varies":                    {60, func(i int) int64 { return 1000 + int64(i*i%7) }, Steady, 295 * time.Second, 0},
		"it commits once a minute":     {70, func(i int) int64 { return int64(i % 12 * 100) }, Steady, 345 * time.Second, 0},
		"it stands still":              {60, func(i int) int64 { return int64(i * 50) }, Growing, 295 * time.Second, 10},
		"it stands still since lately": {60, func(i int) int64 { return int64(max(i-30, 0) * 50) }, Growing, 3 * time.Minute, 8},
		"it catches up":                {60, func(i int) int64 { return int64(10_000 - 100*i) }, Shrinking, 295 * time.Second, 20},
		"it catches up after a fault":  {60, func(i int) int64 { return int64(min(i*100, 6000-i*100)) }, Shrinking, 150 * time.Second, 20},
	} {
		got := measured(c.points, c.behind).Course()
		if got.Direction != c.want || (got.For-c.long).Abs() > 40*time.Second || got.Rate < .7*c.rate || got.Rate > 1.3*c.rate {
			t.Errorf("%s: %+v, want %s for %v by %g", name, got, c.want, c.long, c.rate)
		}
	}
	if got := measured(60, func(i int) int64 { return int64(10_000 - 100*i) }).Course(); got.Left.Round(time.Second) != 205*time.Second {
		t.Errorf("it has caught up in %v", got.Left)
	}
}

// However long a group is measured, its series has no more points, the first one stays, and the
// last one is of now.
func TestASeriesIsBounded(t *testing.T) {
	for _, n := range []int{1, 2, 100, mostPoints, 1000, 20_000} {
		s := measured(n, func(i int) int64 { return int64(i) })
		if len(s) > mostPoints || s[0].Records != 0 || s[len(s)-1].Records != int64(n-1) || n >= mostPoints && len(s) < mostPoints/2 {
			t.Errorf("%d measurements make %d points from %+v to %+v", n, len(s), s[0], s[len(s)-1])
		}
	}
	var k Keeper
	for i := range mostSeries + 10 {
		k.Add(Group{Name: fmt.Sprint(i)}, began.Add(time.Duration(i)*time.Second), 1)
	}
	if len(k.of) != mostSeries || k.Read(Group{Name: "9"}) != nil || k.Read(Group{Name: "10"}) == nil {
		t.Errorf("%d series are kept", len(k.of))
	}
}

// More groups than there is room for do not push each other out: those that are kept go on, until
// nobody measures them any more.
func TestSeriesStayWhileTheyAreAddedTo(t *testing.T) {
	var k Keeper
	measure := func(at time.Duration, from, to int) {
		for i := from; i < to; i++ {
			k.Add(Group{Name: fmt.Sprint(i)}, began.Add(at), 1)
		}
	}
	const scrapes = 10
	for i := range scrapes {
		measure(time.Duration(i)*15*time.Second, 0, mostSeries+1000)
	}
	long := 0
	for _, s := range k.of {
		if len(s.Series) == scrapes {
			long++
		}
	}
	if long != mostSeries {
		t.Errorf("%d series have a point of each scrape", long)
	}
	measure(time.Hour, mostSeries, mostSeries+1000)
	if len(k.of) != mostSeries || k.Read(Group{Name: fmt.Sprint(mostSeries)}) == nil {
		t.Errorf("%d series are kept, and none of the groups that are left", len(k.of))
	}
}

// Who measures other partitions of a group has another series; what somebody else knows of the
// same ones comes before what is known here.
func TestASeriesIsOfSomePartitions(t *testing.T) {
	var here, there Keeper
	all := Of("g", []string{"a-0", "a-1"})
	there.Add(Of("g", []string{"a-1", "a-0"}), began, 5)
	there.Add(all, began.Add(time.Minute), 6)
	if s, isNew := here.Add(all, began.Add(time.Hour), 7); !isNew || len(s) != 1 {
		t.Errorf("%v %v", s, isNew)
	}
	if there.Read(Of("g", []string{"a-0"})) != nil || there.Read(Of("g", []string{"a-0,a-1"})) != nil || there.Read(Of("h", []string{"a-0", "a-1"})) != nil {
		t.Error("a series is told of other partitions")
	}
	here.Precede(all, there.Read(all))
	s, isNew := here.Add(all, began.Add(2*time.Hour), 8)
	if isNew || len(s) != 4 || s[0].Records != 5 || s[3].Records != 8 {
		t.Errorf("%v %v", s, isNew)
	}
}

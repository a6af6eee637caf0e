package wal

import (
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/storage"
)

// logged has every replica grow by an entry, and reports whether the log's files have that write.
func logged(t *testing.T, s *Store, states []storage.State, size int) bool {
	t.Helper()
	grow(t, s, states, size)
	_, all, err := readSegments(dirOf(s))
	if err != nil {
		t.Fatal(err)
	}
	return slices.ContainsFunc(all, func(r record) bool { return r.number == s.Reached() })
}

// Large writes go to the log as far as small ones have earned it, and outlive their process there.
func TestLargeWritesAmongSmallOnes(t *testing.T) {
	const large, largest = 1 << 20 / replicas, mostOnCredit / replicas // of each replica's entry
	for name, c := range map[string]struct {
		small, size int
		want        []bool
	}{
		"a flood":            {0, large, []bool{false, false}},
		"too few are small":  {1<<20/earned - 1, large, []bool{false}},
		"enough for one":     {1 << 20 / earned, large, []bool{true, false}},
		"little is saved up": {600, large, []bool{true, true, true, false}},
		"too large":          {200, largest + 1, []bool{false}},
		"the largest":        {200, largest, []bool{true, true, false}},
	} {
		s, states := begun(t)
		for range c.small {
			grow(t, s, states, 10)
		}
		for i, want := range c.want {
			if got := logged(t, s, states, c.size); got != want {
				t.Errorf("%s: large write %d is in the log: %v", name, i, got)
			}
		}
		want := slices.Repeat([]uint64{states[0].Last.Index}, replicas)
		if ends, doubted := holds(t, killed(t, s), c.size); !slices.Equal(ends, want) || doubted > 0 {
			t.Errorf("%s: the logs end at %v, want %v; %d are suspect", name, ends, want, doubted)
		}
	}
}

// A large write for which the file has no room begins the other one, though the layer is not full.
// The store is killed before Badger has any of that layer.
func TestALargeWriteBeginsTheOtherFile(t *testing.T) {
	const small, size = 230, mostOnCredit / replicas
	s, states := begun(t)
	slow := killed(t, s) // Badger as it is now
	for range small {
		grow(t, s, states, 3000) // three blocks
	}
	before := s.segments.current
	if s.fresh.writes != small || !logged(t, s, states, size) || s.segments.current == before || s.fresh.writes != 1 {
		t.Fatalf("the layer has %d writes, in file %d after %d: the test shows nothing", s.fresh.writes, s.segments.current, before)
	}
	copyLog(t, s, slow)
	want := slices.Repeat([]uint64{10 + small + 1}, replicas)
	if ends, doubted := holds(t, slow, size); !slices.Equal(ends, want) || doubted > 0 {
		t.Errorf("the logs end at %v, want %v; %d are suspect", ends, want, doubted)
	}
}

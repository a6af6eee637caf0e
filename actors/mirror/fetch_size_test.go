package mirror

import (
	"testing"
	"time"
)

// transfer simulates rounds of full responses at the given rate, and returns the last size.
func transfer(s *fetchSizer, rounds, bytesPerSecond int) int {
	for range rounds {
		size := s.limit(1)
		s.observe(size, time.Duration(size)*time.Second/time.Duration(bytesPerSecond))
	}
	return s.limit(1)
}

func TestFetchSizeFollowsLink(t *testing.T) {
	var s fetchSizer
	for _, step := range []struct{ bytesPerSecond, want int }{
		{bytesPerSecond: 512 << 10, want: 512 << 10},
		{bytesPerSecond: 128 << 20, want: maxFetchBytes},
		{bytesPerSecond: 1 << 20, want: 1 << 20},
		{bytesPerSecond: 2 << 10, want: minFetchBytes},
		{bytesPerSecond: 128 << 20, want: maxFetchBytes},
	} {
		if got := transfer(&s, 3, step.bytesPerSecond); got != step.want {
			t.Errorf("at %d bytes/s: got a fetch of %d bytes, want %d", step.bytesPerSecond, got, step.want)
		}
	}
}

func TestFetchSizeGrowsWithSingleBacklog(t *testing.T) {
	var s fetchSizer

	for range 7 {
		s.observe(s.limit(10)/4, time.Millisecond)
	}

	if got := s.limit(10); got != maxFetchBytes {
		t.Errorf("got a fetch of %d bytes, want %d", got, maxFetchBytes)
	}
}

func TestFetchSizeSurvivesIdleSource(t *testing.T) {
	s := fetchSizer{bytes: maxFetchBytes}

	s.observe(0, 0)
	s.observe(100, time.Millisecond)

	if got := s.limit(1); got != maxFetchBytes {
		t.Errorf("got a fetch of %d bytes, want %d", got, maxFetchBytes)
	}
}

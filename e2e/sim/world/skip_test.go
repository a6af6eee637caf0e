package world

import (
	"testing"
	"time"
)

func TestSkipPostponesOnlyDueTimers(t *testing.T) {
	w := New(Options{}, nil, 0)
	defer w.Close()
	fired := make(map[time.Duration]time.Duration)
	for _, d := range []time.Duration{skipGrace / 2, time.Second, time.Minute, 2 * time.Hour} {
		w.After(d, func() { fired[d] = time.Duration(w.Now) })
	}
	w.After(0, func() { Runtime{w.Clients}.Go(func() { w.Skip(time.Hour) }) })
	w.Run(Instant(time.Second))
	if w.Now != Instant(time.Hour) || len(fired) > 0 {
		t.Fatalf("the skip ended at %s and fired %v, want 1h and no timers", time.Duration(w.Now), fired)
	}
	w.Run(Instant(3 * time.Hour))
	if got, want := fired[skipGrace/2], time.Hour+skipGrace/2; got != want {
		t.Errorf("the short timer fired at %s, want %s", got, want)
	}
	first, second := fired[time.Second]-time.Hour, fired[time.Minute]-time.Hour
	if first < skipGrace || second <= first || second > time.Second {
		t.Errorf("the due timers fired %s and %s after the skip, want in order between %s and 1s",
			first, second, skipGrace)
	}
	if got := fired[2*time.Hour]; got != 2*time.Hour {
		t.Errorf("the later timer fired at %s, want 2h", got)
	}
}

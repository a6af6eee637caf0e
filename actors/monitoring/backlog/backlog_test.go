package backlog

import (
	"slices"
	"testing"
)

const mib = 1 << 20

// steady returns samples of five seconds in which data is received and written at rates in MiB/s.
func steady(seconds int, received, written int64) []Sample {
	s := Sample{Seconds: 5, Received: 5 * received * mib, Growth: 5 * (written - received) * mib, Advanced: received > 0}
	return slices.Repeat([]Sample{s}, seconds/5)
}

func TestEstimate(t *testing.T) {
	retention := Sample{Seconds: 5, Received: 50 * mib, Growth: -5000 * mib, Advanced: true}

	for name, c := range map[string]struct {
		samples []Sample
		state   State
		rate    float64 // MiB/s
		seconds float64
	}{
		"without writes":             {steady(5, 10, 0), Shrinking, 10, 60},
		"writes use a part of it":    {steady(5, 10, 4), Shrinking, 10, 100},
		"growth at the start":        {steady(10, 10, 12), Measuring, 10, Unknown},
		"lasting growth":             {steady(15, 10, 12), Growing, 10, Unknown},
		"constant backlog":           {steady(30, 10, 10), Growing, 10, Unknown},
		"shrinks within the error":   {steady(30, 100, 99), Growing, 100, Unknown},
		"nothing received yet":       {steady(25, 0, 1), Measuring, 0, Unknown},
		"nothing received":           {steady(30, 0, 0), Stalled, 0, Unknown},
		"stops":                      {slices.Concat(steady(60, 10, 0), steady(30, 0, 0)), Stalled, 0, Unknown},
		"resumes":                    {slices.Concat(steady(60, 0, 0), steady(5, 12, 0)), Shrinking, 2, 300},
		"producers pause":            {slices.Concat(steady(600, 10, 20), steady(30, 10, 0)), Shrinking, 10, 60},
		"retention during a copy":    {[]Sample{retention}, Shrinking, 10, 60},
		"retention without progress": {[]Sample{{Seconds: 5, Growth: -5000 * mib}}, Measuring, 0, Unknown},
	} {
		t.Run(name, func(t *testing.T) {
			var w Window
			for _, s := range c.samples {
				w.Add(s)
			}

			got := w.Estimate(3, 600*mib)

			if got.State != c.state {
				t.Errorf("got state %s, want %s", got.State, c.state)
			}
			if got.BytesPerSecond != c.rate*mib {
				t.Errorf("got %v MiB/s, want %v", got.BytesPerSecond/mib, c.rate)
			}
			if got.Seconds != c.seconds {
				t.Errorf("got %v s, want %v", got.Seconds, c.seconds)
			}
		})
	}
}

func TestEstimateIgnoresInitialBurst(t *testing.T) {
	var w Window
	w.Add(Sample{Seconds: 0.5, Received: 32 * mib, Growth: -32 * mib, Advanced: true})

	got := w.Estimate(3, 600*mib)

	want := Estimate{State: Measuring, Replicas: 3, Bytes: 600 * mib, BytesPerSecond: Unknown, Seconds: Unknown}
	if got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestEstimateCountsEmptyReplicas(t *testing.T) {
	var w Window
	w.Add(Sample{Seconds: 20, Finished: 2000, Advanced: true})

	got := w.Estimate(8000, 0)

	if got.State != Shrinking || got.Seconds != 80 {
		t.Errorf("got %s for %v s, want shrinking for 80 s", got.State, got.Seconds)
	}
}

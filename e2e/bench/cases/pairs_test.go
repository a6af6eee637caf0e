package cases

import "testing"

// The expected ranks come from sign test tables at 90% confidence.
func TestMedianConfidenceInterval(t *testing.T) {
	for n, rank := range map[int]float64{1: 1, 5: 1, 10: 2, 20: 6, 100: 42} {
		values := make([]float64, n)
		for i := range values {
			values[i] = float64(i + 1)
		}
		if lower, upper := medianConfidenceInterval(values); lower != rank || upper != float64(n+1)-lower {
			t.Errorf("%d values: got ranks %v to %v, want rank %v from each end", n, lower, upper, rank)
		}
	}
}

func TestRunPairsSummary(t *testing.T) {
	all := runPairs{{10, 11, 0, 0.1}, {20, 20, 0.3, 0.5}, {5, 15, 0, 0.2}}
	if got, want := all.String(), "probe p99 15.00 ms, baseline 10.00 ms: 1.50×; median of 3 pairs 1.10×, confidence "+
		"interval 1.00 to 3.00"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
	if got := all.medianIdle(); got != 0.2 {
		t.Errorf("got idle CPU fraction %v, want 0.2", got)
	}
	if quiet := all.withLowSteal(); len(quiet) != 2 || len(all) != 3 || all[1].stolen == 0 {
		t.Errorf("got %d of %d low-steal pairs, want 2 of 3", len(quiet), len(all))
	}
}

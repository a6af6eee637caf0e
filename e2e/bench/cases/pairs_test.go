package cases

import "testing"

// The ranks are those of tables of the sign test at 90 %.
func TestTheIntervalAroundAMedian(t *testing.T) {
	for n, rank := range map[int]float64{1: 1, 5: 1, 10: 2, 20: 6, 100: 42} {
		values := make([]float64, n)
		for i := range values {
			values[i] = float64(i + 1)
		}
		if least, most := aroundMedian(values); least != rank || most != float64(n+1)-least {
			t.Errorf("of %d values it is from the %vth to the %vth, want the %vth from each end", n, least, most, rank)
		}
	}
}

func TestPairsTellBothRatios(t *testing.T) {
	all := pairs{{10, 11, 0, 0.1}, {20, 20, 0.3, 0.5}, {5, 15, 0, 0.2}}
	if got, want := all.String(), "p99 of others 15.00 ms, without 10.00 ms: 1.50×; the median of 3 pairs 1.10×, likely 1.00 to 3.00"; got != want {
		t.Errorf("%s, want %s", got, want)
	}
	if got := all.idle(); got != 0.2 {
		t.Errorf("%v of the processors were idle", got)
	}
	if quiet := all.quiet(); len(quiet) != 2 || len(all) != 3 || all[1].stolen == 0 {
		t.Errorf("quiet are %d of %d", len(quiet), len(all))
	}
}

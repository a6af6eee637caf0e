package steady

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func TestRateVariationExcludesWarmUpAndRetainsShortPeaks(t *testing.T) {
	sample := func(latency time.Duration, residentMiB int64) window {
		return window{
			Seconds: 5, Operations: 1, Usage: Usage{Resident: residentMiB * MiB}, latencies: []time.Duration{latency},
		}
	}
	warmUp := sample(time.Second, 900)
	quiet := sample(10*time.Millisecond, 100)
	spike := sample(40*time.Millisecond, 125)

	c := &comparison{}
	result, _ := c.findRun(troupe, 1)
	result.Series["rate"] = []window{warmUp, quiet, quiet, quiet, spike, quiet, quiet}
	result.WarmUpWindows["rate"] = 1
	r := &runner{run: result}
	r.recordRateVariation(r.measuredWindows("rate"), 2)

	got := overTime(result.Series[rateIntervals], window.p99)
	if want := []point{{10, 10}, {20, 40}, {30, 10}}; !slices.Equal(got, want) {
		t.Errorf("p99 over time is %v, want %v", got, want)
	}
	for _, want := range []string{
		"worst ÷ median p99 of the 10 s windows | 4 |  |\n",
		"peak ÷ median memory | 1.25 |  |\n",
	} {
		if !strings.Contains(c.markdown(), want) {
			t.Errorf("table lacks %q:\n%s", want, c.markdown())
		}
	}
}

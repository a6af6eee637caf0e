package cases

import (
	"fmt"
	"math"
	"slices"

	"github.com/troupe-mq/troupe/e2e/bench/measure"
)

// runPair holds the probe's p99 latency, in milliseconds, in consecutive runs without and with
// interference.
type runPair struct {
	baseline, loaded float64
	stolen           float64 // CPU steal fraction across both runs
	idle             float64 // idle CPU fraction in the baseline run
}

// runPairs holds the results for one interference workload. It must not be empty.
type runPairs []runPair

// maxStealFraction is the threshold for withLowSteal. CPU steal slows both runs and masks
// interference.
const maxStealFraction = 0.02

func (all runPairs) withLowSteal() runPairs {
	return slices.DeleteFunc(slices.Clone(all), func(p runPair) bool { return p.stolen >= maxStealFraction })
}

// medianIdle returns the median idle CPU fraction of the baselines. If it is low, any additional
// load delays the probe.
func (all runPairs) medianIdle() float64 {
	return measure.Median(all, func(p runPair) float64 { return p.idle })
}

func (p runPair) ratio() float64 { return p.loaded / p.baseline }

// ratios returns the loaded-to-baseline ratios in ascending order.
func (all runPairs) ratios() []float64 {
	values := make([]float64, len(all))
	for i, p := range all {
		values[i] = p.ratio()
	}
	slices.Sort(values)
	return values
}

// medianConfidenceInterval returns the sign test's 90% confidence interval for the median. For
// fewer than five values, it returns the full range.
func medianConfidenceInterval(sorted []float64) (lower, upper float64) {
	n := float64(len(sorted))
	outside := max(int((n-1.645*math.Sqrt(n)-1)/2), 0) // on each side
	return sorted[outside], sorted[len(sorted)-1-outside]
}

// String reports the ratio of medians, and the median ratio with its confidence interval.
func (all runPairs) String() string {
	baseline, loaded := measure.Median(all, func(p runPair) float64 { return p.baseline }),
		measure.Median(all, func(p runPair) float64 { return p.loaded })
	lower, upper := medianConfidenceInterval(all.ratios())
	return fmt.Sprintf("probe p99 %.2f ms, baseline %.2f ms: %.2f×; median of %d pairs %.2f×, confidence "+
		"interval %.2f to %.2f", loaded, baseline, loaded/baseline, len(all), measure.Median(all, runPair.ratio),
		lower, upper)
}

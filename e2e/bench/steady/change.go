package steady

import (
	"fmt"
	"math"
	"slices"
)

const (
	minRounds = 3    // for a confidence interval
	minChange = 0.02 // the smallest relative change that counts as a difference
)

// tQuantiles are the 97.5% quantiles of Student's t distribution for minRounds and more rounds.
// Using the last value for further rounds widens the interval slightly.
var tQuantiles = []float64{4.303, 3.182, 2.776, 2.571, 2.447, 2.365, 2.306, 2.262, 2.228, 2.201, 2.179, 2.160, 2.145}

// change is a relative change of a cost, with its 95% confidence interval.
type change struct{ mean, low, high float64 }

// estimateChange returns the geometric mean change of values that are paired by round. ok is false
// if there are too few rounds or a value is not positive.
func estimateChange(baseline, values []float64) (estimate change, ok bool) {
	n := len(values)
	if n < minRounds || slices.Min(baseline) <= 0 || slices.Min(values) <= 0 {
		return change{}, false
	}

	// The mean of the logarithms yields the geometric mean of the ratios, and Student's t
	// distribution its interval.
	logs := make([]float64, n)
	for i := range logs {
		logs[i] = math.Log(values[i] / baseline[i])
	}

	center := average(logs)
	variance := 0.0
	for _, v := range logs {
		variance += (v - center) * (v - center) / float64(n-1)
	}

	quantile := tQuantiles[min(n-minRounds, len(tQuantiles)-1)]
	standardError := math.Sqrt(variance / float64(n))
	margin := quantile * standardError
	return change{mean: math.Expm1(center), low: math.Expm1(center - margin), high: math.Expm1(center + margin)}, true
}

func average(values []float64) (mean float64) {
	for _, v := range values {
		mean += v / float64(len(values))
	}
	return mean
}

// isDifference reports whether the change reaches minChange and its interval excludes zero.
func (c change) isDifference() bool {
	excludesZero := c.low > 0 || c.high < 0
	return math.Abs(c.mean) >= minChange && excludesZero
}

// String returns Markdown, in which a difference is bold.
func (c change) String() string {
	text := fmt.Sprintf("%+.1f%% (%+.1f to %+.1f)", 100*c.mean, 100*c.low, 100*c.high)
	if c.isDifference() {
		return "**" + text + "**"
	}
	return text
}

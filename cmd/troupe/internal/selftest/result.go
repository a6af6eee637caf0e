package selftest

import (
	"fmt"
	"slices"
	"time"
)

// Result is the outcome of one self-test.
type Result struct {
	Test     string `json:"test"`
	Subject  string `json:"subject"`
	Result   string `json:"result"` // good, slow, unsupported, failed or not tested
	Measured string `json:"measured"`
}

// Passed reports whether the test did not fail. All other results count as passed.
func (r Result) Passed() bool { return r.Result != "failed" }

func failedResult(test, subject string, err error) Result {
	return Result{Test: test, Subject: subject, Result: "failed", Measured: err.Error()}
}

// latencyResult sorts latencies in place and summarizes them. The result is slow if the median
// exceeds maxMedian.
func latencyResult(test, subject string, latencies []time.Duration, maxMedian time.Duration) Result {
	slices.Sort(latencies)
	p50 := latencies[len(latencies)/2]
	p99 := latencies[len(latencies)*99/100]

	measured := fmt.Sprintf("p50 %v, p99 %v", roundDuration(p50), roundDuration(p99))
	r := Result{Test: test, Subject: subject, Result: "good", Measured: measured}
	if p50 > maxMedian {
		r.Result = "slow"
		r.Measured += fmt.Sprintf("; p50 should not exceed %v", maxMedian)
	}
	return r
}

// roundDuration rounds d to three significant digits, with at most microsecond precision.
func roundDuration(d time.Duration) time.Duration {
	unit := time.Microsecond
	for d/unit >= 1000 {
		unit *= 10
	}
	return d.Round(unit)
}

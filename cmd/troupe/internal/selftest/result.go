package selftest

import (
	"fmt"
	"slices"
	"time"
)

// Result is what was measured of one thing.
type Result struct {
	Test     string `json:"test"`
	Subject  string `json:"subject"`
	Result   string `json:"result"` // good, slow, failed or not tested
	Measured string `json:"measured"`
}

// Good reports whether a node can do with it.
func (r Result) Good() bool { return r.Result != "failed" }

func failed(test, subject string, err error) Result {
	return Result{test, subject, "failed", err.Error()}
}

// judged is a result by its slower half: what is above most is slow.
func judged(test, subject string, took []time.Duration, most time.Duration) Result {
	slices.Sort(took)
	half, late := took[len(took)/2], took[len(took)*99/100]
	r := Result{test, subject, "good", fmt.Sprintf("half within %v, 99 of 100 within %v", round(half), round(late))}
	if half > most {
		r.Result = "slow"
		r.Measured += fmt.Sprintf("; half should be within %v", most)
	}
	return r
}

// round leaves three digits.
func round(d time.Duration) time.Duration {
	unit := time.Microsecond
	for d/unit >= 1000 {
		unit *= 10
	}
	return d.Round(unit)
}

package selftest

import (
	"fmt"
	"net/http"
	"time"
)

// maxClockSkew is the tolerated clock difference. Record timestamps, retention and token expiry
// depend on the clock.
const maxClockSkew = 2 * time.Second

// CheckClock compares the local clock with the Date header of a response generated between sent and
// received. The header has a resolution of one second, so the reported skew is a lower bound.
func CheckClock(node string, sent, received time.Time, header http.Header) Result {
	remoteTime, err := http.ParseTime(header.Get("Date"))
	if err != nil {
		return failedResult("clock", node, err)
	}

	skew := time.Duration(0)
	if early := sent.Sub(remoteTime.Add(time.Second)); early > 0 {
		skew = early
	} else if late := remoteTime.Sub(received); late > 0 {
		skew = late
	}

	r := Result{Test: "clock", Subject: node, Result: "good", Measured: "within 1s of the local clock"}
	if skew > 0 {
		r.Measured = fmt.Sprintf("differs from the local clock by at least %v", skew.Round(time.Millisecond))
	}
	if skew > maxClockSkew {
		r.Result = "failed"
		r.Measured += ": synchronize all machines with NTP"
	}
	return r
}

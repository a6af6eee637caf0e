package selftest

import (
	"fmt"
	"net/http"
	"time"
)

// apart is how far clocks may be from each other: times of records, retention and tokens go by
// them.
const apart = 2 * time.Second

// Clock compares this machine's clock with that of a node that answered between two moments. Its
// answer says the time in whole seconds: what is told is how far the clocks are apart at least.
func Clock(node string, sent, got time.Time, answer http.Header) Result {
	theirs, err := http.ParseTime(answer.Get("Date"))
	if err != nil {
		return failed("clock", node, err)
	}
	off := time.Duration(0)
	if early := sent.Sub(theirs.Add(time.Second)); early > 0 {
		off = early
	} else if late := theirs.Sub(got); late > 0 {
		off = late
	}
	r := Result{"clock", node, "good", "agrees with this machine's within a second"}
	if off > 0 {
		r.Measured = fmt.Sprintf("is at least %v from this machine's", off.Round(time.Millisecond))
	}
	if off > apart {
		r.Result, r.Measured = "failed", r.Measured+": let all machines follow a time server"
	}
	return r
}

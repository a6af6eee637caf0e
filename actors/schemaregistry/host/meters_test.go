package host

import (
	"strconv"
	"testing"
	"time"
)

func TestViolatorsAreBoundedAndExpire(t *testing.T) {
	var m Meters
	now, logged := time.Unix(1e9, 0), 0
	for i := range 10 * maxViolators {
		if m.CountViolations(Violator{ClientID: strconv.Itoa(i / 2)}, 1, now) {
			logged++
		}
	}
	all := m.Stats(nil).Violations
	others := all[Violator{Topic: "(others)", User: "(others)", ClientID: "(others)"}]
	if len(all) != maxViolators+1 || logged != len(all) || others != 8*maxViolators {
		t.Errorf("got %d series, %d log records and %d other violations", len(all), logged, others)
	}
	late := Violator{ClientID: "late"}
	if !m.CountViolations(late, 3, now.Add(2*violatorExpiry)) || m.Stats(nil).Violations[late] != 3 {
		t.Error("a new client did not replace the expired clients")
	}
}

package quota

import (
	"testing"
	"time"
)

// A throttle is reported while active and for throttleReportWindow afterward.
func TestRecentThrottles(t *testing.T) {
	k, q := NewManager(), newQuotas(ProduceBytes, map[string]float64{"*/": 100})
	for user, amount := range map[string]float64{"calm": 900, "busy": 1200, "busier": 1500} {
		k.Charge(q, startTime, Client{User: user}, ProduceBytes, amount)
	}
	reported := func(after time.Duration) (all []string) {
		for _, s := range k.RecentThrottles(startTime.Add(after), 10) {
			if s.Quota != "producer_byte_rate" || s.Limit != 100 || s.Last != s.Total {
				t.Errorf("%+v", s)
			}
			all = append(all, s.Entity.User+" "+s.Last.String())
		}
		return all
	}
	for after, want := range map[time.Duration]int{0: 2, 3 * time.Second: 2, 13 * time.Second: 1, time.Minute: 0} {
		got := reported(after)
		if len(got) != want || want > 0 && got[0] != "busier 5s" {
			t.Errorf("after %v: got %q, want %d entries", after, got, want)
		}
	}
	if got := k.RecentThrottles(startTime, 1); len(got) != 1 {
		t.Errorf("got %d entries, want 1", len(got))
	}
}

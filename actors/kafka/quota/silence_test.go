package quota

import (
	"testing"
	"time"
)

// Who is throttled is told while it is, and for a little longer: it is throttled again and again.
func TestSilencesAreToldWhileTheyLast(t *testing.T) {
	k, q := NewManager(), given(ProduceBytes, map[string]float64{"*/": 100})
	for user, amount := range map[string]float64{"calm": 900, "busy": 1200, "busier": 1500} {
		k.Charge(q, began, Client{User: user}, ProduceBytes, amount)
	}
	told := func(after time.Duration) (all []string) {
		for _, s := range k.RecentThrottles(began.Add(after), 10) {
			if s.Quota != "producer_byte_rate" || s.Limit != 100 || s.Last != s.Total {
				t.Errorf("%+v", s)
			}
			all = append(all, s.Entity.User+" "+s.Last.String())
		}
		return all
	}
	for after, want := range map[time.Duration]int{0: 2, 3 * time.Second: 2, 13 * time.Second: 1, time.Minute: 0} {
		got := told(after)
		if len(got) != want || want > 0 && got[0] != "busier 5s" {
			t.Errorf("after %v: %q, want %d", after, got, want)
		}
	}
	if got := k.RecentThrottles(began, 1); len(got) != 1 {
		t.Errorf("%d are named, not 1", len(got))
	}
}

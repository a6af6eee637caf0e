package dashboards

import "testing"

func TestDropExpiredChangesOnlyInstantSelectors(t *testing.T) {
	const rates = `rate(troupe_a[1m]) + rate(troupe_b{x="y"}[1m])`
	want := `(troupe_c{x="y"} unless timestamp(troupe_c{x="y"}) < scalar(` + expiryTime + `)) + ` + rates
	if got := dropExpired(`troupe_c{x="y"} + ` + rates); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

package configdef

import (
	"math"
	"testing"
	"time"
)

// share.auto.offset.reset accepts Kafka's syntax.
func TestShareStart(t *testing.T) {
	for value, want := range map[string]time.Duration{
		"latest": 0, "by_duration:P1D": 24 * time.Hour, "by_duration:PT36H": 36 * time.Hour,
		"by_duration:pt0.5s":     500 * time.Millisecond,
		"by_duration:P2DT3H4M5S": 51*time.Hour + 4*time.Minute + 5*time.Second, "by_duration:PT0S": 0,
		"by_duration:P999999999999D": math.MaxInt64,
	} {
		v, err := Group(shareStart).Parse(value)
		if err != nil {
			t.Fatal(err)
		}
		if earliest, ago := v.ShareStart(); earliest || ago != want {
			t.Errorf("%s: unexpected duration %v or earliest %v", value, ago, earliest)
		}
	}
	v, err := Group(shareStart).Parse("earliest")
	if earliest, _ := v.ShareStart(); !earliest || err != nil {
		t.Error("failed to parse earliest")
	}
	for _, value := range []string{
		"", "none", "by_duration:", "by_duration:P", "by_duration:PT", "by_duration:P1DT", "by_duration:-PT1H",
		"by_duration:PT-1H", "by_duration:1h", "by_duration:P1W",
	} {
		if _, err := Group(shareStart).Parse(value); err == nil {
			t.Errorf("invalid value %q was accepted", value)
		}
	}
}

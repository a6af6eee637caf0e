package invariants

import (
	"fmt"
	"testing"
)

func TestEnabledInTests(t *testing.T) {
	if !Enabled() {
		t.Error("checks are disabled in a test binary")
	}
}

func TestFailfPanics(t *testing.T) {
	defer func() {
		if got, want := fmt.Sprint(recover()), "invariant violated: 3 permits"; got != want {
			t.Errorf("got panic %q, want %q", got, want)
		}
	}()
	Failf("%d permits", 3)
}

package troupetest

import (
	"fmt"
	"testing"
)

// Equal seeds yield equal schedules, and different seeds yield different schedules.
func TestFaultScheduleDeterministic(t *testing.T) {
	scheduleFor := func(seed uint64) string { return fmt.Sprint(generateFaultSchedule(seed, 3, 20)) }
	first, again, other := scheduleFor(1), scheduleFor(1), scheduleFor(2)
	if first != again || first == other {
		t.Errorf("%s\n%s\n%s", first, again, other)
	}
	seen := map[string]bool{}
	for _, fault := range generateFaultSchedule(1, 3, 1000) {
		seen[fault.kind.name] = true
	}
	if len(seen) != len(faultKinds) {
		t.Errorf("got fault kinds %v, want all kinds", seen)
	}
}

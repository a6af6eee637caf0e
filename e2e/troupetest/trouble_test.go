package troupetest

import (
	"fmt"
	"testing"
)

// A seed has its faults, and another one has others.
func TestSchedule(t *testing.T) {
	of := func(seed uint64) string { return fmt.Sprint(generateFaultSchedule(seed, 3, 20)) }
	first, again, other := of(1), of(1), of(2)
	if first != again || first == other {
		t.Errorf("%s\n%s\n%s", first, again, other)
	}
	seen := map[string]bool{}
	for _, one := range generateFaultSchedule(1, 3, 1000) {
		seen[one.kind.name] = true
	}
	if len(seen) != len(faultKinds) {
		t.Errorf("there are but %v", seen)
	}
}

package archtest

import (
	"testing"

	"github.com/troupe-mq/troupe/e2e/sim/mutants"
)

// TestPlantedBugsFindTheirPlaces: the bugs that show what the simulator finds are changes of lines
// as they stand in the code. Who changes such a line adapts its bug.
func TestPlantedBugsFindTheirPlaces(t *testing.T) {
	for _, err := range mutants.Misplaced(".") {
		t.Error(err)
	}
}

package archtest

import (
	"testing"

	"github.com/troupe-mq/troupe/e2e/sim/mutants"
)

// Simulator mutants are text replacements. A change to the matched code must update the mutant.
func TestMutantsMatchSource(t *testing.T) {
	for _, err := range mutants.Misplaced(repoRoot) {
		t.Error(err)
	}
}

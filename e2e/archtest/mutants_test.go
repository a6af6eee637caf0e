package archtest

import (
	"testing"

	"github.com/troupe-mq/troupe/e2e/sim/mutants"
)

// Simulator mutants match Go tokens. A change to the matched code must update the mutant.
func TestMutantsMatchSource(t *testing.T) {
	if err := mutants.Validate(repoRoot); err != nil {
		t.Error(err)
	}
}

package mutants

import "slices"

// Mutant is a deliberate bug, together with the simulator runs that are expected to detect it.
type Mutant struct {
	// Name is the value of EnvVar that enables the mutant.
	Name string
	// Description states the faulty behavior.
	Description string
	// Scenario is the simulator scenario to run. The default is "basic".
	Scenario string
	// MaxSeeds is the number of seeds, starting at 0, within which the mutant must be detected.
	//
	// Code changes alter which seeds detect a mutant, but have little effect on the detection rate.
	// Measure the rate on seeds 1000 to 1099, then choose MaxSeeds so that the probability of missing
	// the mutant is below 0.1%.
	MaxSeeds int
	// KnownSeed is the last seed known to detect the mutant. It is tried first.
	KnownSeed int
	// Test, if set, is the test of package sim that must detect the mutant instead of a scenario.
	Test string
	// Patches are applied in order, after the patches of the preceding mutants in All.
	Patches []Patch
}

// All lists every mutant.
var All = slices.Concat(replicationMutants, partitionMutants, groupMutants, shareMutants, transactionMutants,
	livenessMutants, tieringMutants, combinedMutants, registryMutants, moveMutants, agingMutants,
	flowControlMutants, repairMutants, unwrittenMutants)

// Trials lists every mutant once for each scenario that must detect it.
var Trials = slices.Concat(All, agingTrials)

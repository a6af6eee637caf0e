package mutants

// registryMutants affect the schema registry.
var registryMutants = []Mutant{
	{
		Name:        "unconditional-schema-append",
		Description: "the leader appends a registration that was decided on an outdated state",
		Scenario:    "registry",
		MaxSeeds:    40,
		KnownSeed:   1,
		Patches: []Patch{{
			File: "actors/replica/partition_handler.go",
			Old:  `m.ExpectedEnd != nil &&`,
			New:  `m.ExpectedEnd != nil && !mutant.Enabled("unconditional-schema-append") &&`,
		}},
	},
	{
		Name:        "highest-schema-id-lost",
		Description: "a deletion does not persist the highest schema ID, so compaction can remove it",
		Scenario:    "registry",
		MaxSeeds:    20,
		Patches: []Patch{{
			File: "protocol/registry/register.go",
			Old:  `persistHighestID(atLeast int32) {`,
			New: `persistHighestID(atLeast int32) {
				if atLeast == 0 && mutant.Enabled("highest-schema-id-lost") {
					return
				}
				`,
		}},
	},
}

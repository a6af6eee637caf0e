package mutants

import "slices"

// agingMutants disable the fixes of bugs that the aging scenario must find with its random actions.
var agingMutants = []Mutant{
	{
		Name:        "segments-close-by-size",
		Description: "each append to a low-volume partition renews the age of its oldest records",
		Scenario:    "aging",
		MaxSeeds:    3,
		Patches: []Patch{{
			File: "raft/partition/segments.go",
			Old:  `s.activeTimes.mustRollBefore(times)`,
			New:  `s.activeTimes.mustRollBefore(times) && !mutant.Enabled("segments-close-by-size")`,
		}},
	},
	{
		Name:        "compacted-segments-merge-in-pairs",
		Description: "each compaction renews the age of the oldest compacted records",
		Scenario:    "aging",
		MaxSeeds:    3,
		Patches: []Patch{{
			File: "raft/partition/segments.go",
			Old:  `s.mergeExcess(0, s.countBelow(upto))`,
			New: `
				for mutant.Enabled("compacted-segments-merge-in-pairs") && s.countBelow(upto) > 32 {
					for i := s.countBelow(upto) - 2; i >= 0; i -= 2 {
						s.closed[i+1].segmentTimes = s.closed[i].merge(s.closed[i+1].segmentTimes)
						s.closed = slices.Delete(s.closed, i, i+1)
					}
				}
				s.mergeExcess(0, s.countBelow(upto))`,
		}},
	},
	{
		Name:        "compaction-history-too-short",
		Description: "frequent compactions displace the passes from which tombstones age",
		Scenario:    "aging",
		MaxSeeds:    3,
		Patches: []Patch{{
			File: "raft/partition/compaction_state.go",
			Old:  `if len(c.passes) > maxCompactionPasses {`,
			New: `
				if mutant.Enabled("compaction-history-too-short") && len(c.passes) > 64 {
					c.passes = slices.Delete(c.passes, 1, 2)
				}
				if len(c.passes) > maxCompactionPasses {`,
		}},
	},
	{
		Name:        "only-totals-balanced",
		Description: "the supervisor balances the totals of the nodes, but not each topic",
		Scenario:    "aging",
		MaxSeeds:    10,
		KnownSeed:   1,
		Patches: []Patch{{
			File: "actors/supervisor/balance.go",
			Old:  `t.equalize(t.load, t.edges, t.move)`,
			New: `
				if !mutant.Enabled("only-totals-balanced") {
					t.equalize(t.load, t.edges, t.move)
				}`,
		}, {
			File: "actors/supervisor/balance.go",
			Old:  `t.load(from) > t.load(to)`,
			New:  `(t.load(from) > t.load(to) || mutant.Enabled("only-totals-balanced"))`,
		}},
	},
}

// agingTrials lists the mutants of other scenarios that the aging scenario must also detect.
var agingTrials = []Mutant{
	inAgingScenario("cancel-infers-origin", 0),
	inAgingScenario("voters-replaced-separately", 2),
	inAgingScenario("operator-move-redirected", 0),
}

func inAgingScenario(name string, knownSeed int) Mutant {
	m := All[slices.IndexFunc(All, func(m Mutant) bool { return m.Name == name })]
	m.Scenario = "aging"
	m.MaxSeeds, m.KnownSeed = 10, knownSeed
	return m
}

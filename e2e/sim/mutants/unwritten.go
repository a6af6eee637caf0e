package mutants

// unwrittenMutants break the rules of ADR 40.
var unwrittenMutants = []Mutant{
	{
		Name:        "leader-counts-unwritten-copy",
		Description: "a leader counts its own copy of an exposed entry before it is durable",
		Scenario:    "min-isr",
		MaxSeeds:    4,
		Patches: []Patch{{
			File: "raft/unwritten.go",
			Old:  `if m.GetType() == raftpb.MsgStorageAppendResp {`,
			New:  `if m.GetType() == raftpb.MsgStorageAppendResp || mutant.Enabled("leader-counts-unwritten-copy") {`,
		}},
	},
	{
		Name:        "unwritten-entries-unreadable",
		Description: "reads of applied entries go to a store that lacks them",
		Scenario:    "paused-disk",
		MaxSeeds:    8,
		Patches: []Patch{{
			File: "actors/replica/unwritten.go",
			Old:  `if len(entries) > 0 {`,
			New:  `if len(entries) > 0 && !mutant.Enabled("unwritten-entries-unreadable") {`,
		}},
	},
	{
		Name:        "unwritten-entries-count-as-stored",
		Description: "a leader offers entries to repairs that its disk lacks",
		Scenario:    "paused-disk",
		MaxSeeds:    2,
		Patches: []Patch{{
			File: "raft/repair.go",
			Old:  `if r.Restoring() {`,
			New: `
				if mutant.Enabled("unwritten-entries-count-as-stored") && !r.Restoring() {
					return r.applied.Index
				}
				if r.Restoring() {`,
		}},
	},
	{
		Name:        "deposed-leader-responds-early",
		Description: "a replica takes its exposed writes for durable, and responds to its successor before they are",
		Scenario:    "paused-disk",
		MaxSeeds:    40,
		KnownSeed:   3,
		Patches: []Patch{{
			File: "raft/ready.go",
			Old:  `if n := len(r.inflight); n > 0 {`,
			New: `
				if r.exposed > 0 && r.role != Leader && mutant.Enabled("deposed-leader-responds-early") {
					return r.deliverResponses(responses)
				}
				if n := len(r.inflight); n > 0 {`,
		}},
	},
	{
		Name:        "unwritten-entries-unbounded",
		Description: "a leader exposes writes beyond its share of memory",
		Test:        "TestPausedLeaderDiskHoldsProducersAtTheMemoryLimit",
		Patches: []Patch{{
			File: "actors/replica/unwritten.go",
			Old:  `if s.loan.resize(wanted) < wanted {`,
			New:  `if s.loan.resize(wanted) < wanted && !mutant.Enabled("unwritten-entries-unbounded") {`,
		}},
	},
	{
		Name:        "lagging-leader-caught-up",
		Description: "a leader whose disk lags counts as a current copy",
		Test:        "TestPausedLeaderDiskIsInSyncButNotCaughtUp",
		Patches: []Patch{{
			File: "raft/insync.go",
			Old:  `isActive := id == r.id || r.isRecentlyActive(id)`,
			New: `
				if id == r.id && mutant.Enabled("lagging-leader-caught-up") {
					return true
				}
				isActive := id == r.id || r.isRecentlyActive(id)`,
		}},
	},
}

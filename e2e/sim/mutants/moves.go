package mutants

// moveMutants affect replica moves and their cancellation.
var moveMutants = []Mutant{
	{
		Name:        "cancel-infers-origin",
		Description: "a cancellation infers the original voters from flags that lag behind Raft",
		Scenario:    "moves",
		MaxSeeds:    12,
		KnownSeed:   3,
		Patches: []Patch{{
			File: "raft/metadata/move_state.go",
			Old:  `if err := before.CheckCancelable()`,
			New: `
				if r := before.Reassignment(); mutant.Enabled("cancel-infers-origin") && len(r.Adding) > 0 {
					nodes := slices.DeleteFunc(r.Replicas, func(n NodeID) bool { return slices.Contains(r.Adding, n) })
					revert := AlterReplicas{RaftGroup: c.RaftGroup, Targets: before.TargetsForVoters(nodes), Pin: true}
					return revert.apply(i, nil)
				}
				if err := before.CheckCancelable()`,
		}, {
			File: "raft/metadata/members.go",
			Old:  `if voter {`,
			New:  `if voter && !mutant.Enabled("cancel-infers-origin") {`,
		}},
	},
	{
		Name:        "voters-replaced-separately",
		Description: "each learner replaces an arbitrary departing voter as soon as it catches up",
		Scenario:    "moves",
		MaxSeeds:    12,
		Patches: []Patch{{
			File: "raft/members.go",
			Old:  `if slices.Contains(p.target.Lost, r) &&`,
			New: `
				if (slices.Contains(p.target.Lost, r) || mutant.Enabled("voters-replaced-separately") &&
					r != p.self && !slices.Contains(p.target.Voters, r)) &&`,
		}},
	},
	{
		Name:        "departing-leader-adds-voter",
		Description: "a departing leader remains an additional voter until it has transferred leadership",
		Scenario:    "moves",
		MaxSeeds:    8,
		KnownSeed:   1,
		Patches: []Patch{{
			File: "raft/members.go",
			Old:  `if slices.Contains(drop, p.self) {`,
			New: `
				if mutant.Enabled("departing-leader-adds-voter") && len(promote) > 0 {
					drop = slices.DeleteFunc(drop, func(r storage.ReplicaID) bool { return r == p.self })
				}
				if slices.Contains(drop, p.self) {`,
		}},
	},
	{
		Name:        "operator-move-redirected",
		Description: "the supervisor reverts an operator's move while its destination reboots",
		Scenario:    "moves",
		MaxSeeds:    8,
		KnownSeed:   1,
		Patches: []Patch{{
			File: "actors/supervisor/fill.go",
			Old:  `return p.HasOperatorMove() &&`,
			New:  `return !mutant.Enabled("operator-move-redirected") && p.HasOperatorMove() &&`,
		}},
	},
	{
		Name:        "log-pin-unbounded",
		Description: "a throttled move retains deleted records indefinitely",
		Scenario:    "moves",
		MaxSeeds:    8,
		KnownSeed:   2,
		Patches: []Patch{{
			File: "raft/log_pin.go",
			Old:  `if l.from > r.pinFloor.index {`,
			New:  `if l.from > r.pinFloor.index || mutant.Enabled("log-pin-unbounded") {`,
		}},
	},
	{
		Name:        "move-to-impaired-node",
		Description: "the supervisor moves replicas to an impaired node",
		Scenario:    "moves",
		MaxSeeds:    8,
		KnownSeed:   3,
		Patches: []Patch{{
			File: "actors/node/internal/controller/supervise.go",
			Old:  `health.CanLead()`,
			New:  `(health.CanLead() || mutant.Enabled("move-to-impaired-node"))`,
		}},
	},
}

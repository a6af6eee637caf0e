package mutants

const repairDir = "actors/node/internal/replicamgr/"

// repairMutants break the rules of ADR 39. The mutants corrupt-replica-votes and
// commit-index-clamped cover damage of unknown scope and a damaged end of the log.
var repairMutants = []Mutant{
	{
		Name:        "uncommitted-damage-tolerated",
		Description: "a replica remains in service although a damaged entry may be uncommitted",
		Scenario:    "damage",
		MaxSeeds:    170,
		KnownSeed:   59,
		Patches: []Patch{{
			File: "storage/damage.go",
			Old:  `return d.Last <= max(r.State.Commit, r.Checkpoint.Index)`,
			New: `
				return d.Last <= max(r.State.Commit, r.Checkpoint.Index) ||
					mutant.Enabled("uncommitted-damage-tolerated")`,
		}, {
			File: repairDir + "corruption.go",
			Old:  `!mgr.isCommittedOnDisk(s, d.Replica, d.Last)`,
			New:  `!mgr.isCommittedOnDisk(s, d.Replica, d.Last) && !mutant.Enabled("uncommitted-damage-tolerated")`,
		}},
	},
	{
		Name:        "committed-damage-quarantines",
		Description: "every damaged entry takes its replica out of service",
		Scenario:    "damage",
		MaxSeeds:    4,
		Patches: []Patch{{
			File: repairDir + "corruption.go",
			Old:  `if d == nil ||`,
			New:  `if d == nil || mutant.Enabled("committed-damage-quarantines") ||`,
		}},
	},
	{
		Name:        "reader-skips-damage",
		Description: "a read continues after a damaged entry instead of waiting for its repair",
		Scenario:    "damage",
		MaxSeeds:    8,
		Patches: []Patch{{
			File: "actors/replica/logreader/walk.go",
			Old:  `if errors.Is(err, storage.ErrCorrupt) && !nearCorruption {`,
			New: `
				if storage.IsRepairPending(err) && mutant.Enabled("reader-skips-damage") {
					index++
					continue
				}
				if errors.Is(err, storage.ErrCorrupt) && !nearCorruption {`,
		}},
	},
	{
		Name:        "repair-restores-trimmed-entries",
		Description: "a repair stores the copy of an entry that was trimmed in the meantime",
		Scenario:    "damage",
		MaxSeeds:    60,
		KnownSeed:   0,
		Patches: []Patch{{
			File: "storage/damage.go",
			Old:  `if at.Index <= start.Index || at.Index > last.Index {`,
			New: `
				if at.Index <= start.Index && mutant.Enabled("repair-restores-trimmed-entries") {
					inLog = append(inLog, e)
				}
				if at.Index <= start.Index || at.Index > last.Index {`,
		}},
	},
}

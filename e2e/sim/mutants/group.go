package mutants

// groupMutants affect group membership and offset commits.
var groupMutants = []Mutant{
	{
		Name:        "stale-commit-timestamp",
		Description: "a newly committed offset expires based on the previous commit's timestamp",
		Scenario:    "many-groups",
		MaxSeeds:    8,
		Patches: []Patch{{
			File: "protocol/coordination/group/offsets/commit.go",
			Old: `
				memoryDelta += g.offsetMemoryDelta(producer, k, o)`,
			New: `
				if g != nil && mutant.Enabled("stale-commit-timestamp") {
					if previous, ok := g.offsets.get(k); ok {
						o.commitTime = previous.commitTime
					}
				}
				memoryDelta += g.offsetMemoryDelta(producer, k, o)`,
		}},
	},
	{
		Name:        "offset-ack-before-durable",
		Description: "the coordinator acknowledges an offset commit before it is durable",
		Scenario:    "many-groups",
		MaxSeeds:    24,
		KnownSeed:   3,
		Patches: []Patch{{
			File: "protocol/coordination/group/offsets/commit.go",
			Old: `
				reply = mgr.BeginRequest(r.Group, reply, reject)
				g := mgr.groups[r.Group]
				if err := validateCommit(`,
			New: `
				if !mutant.Enabled("offset-ack-before-durable") {
					reply = mgr.BeginRequest(r.Group, reply, reject)
				}
				g := mgr.groups[r.Group]
				if err := validateCommit(`,
		}},
	},
	{
		Name:        "rejected-commit-acked",
		Description: "an offset commit that exceeds the memory budget is dropped but acknowledged",
		Scenario:    "low-memory",
		MaxSeeds:    8,
		KnownSeed:   1,
		Patches: []Patch{{
			File: "protocol/coordination/group/offsets/commit.go",
			Old: `
				if !mgr.memory.AdmitWithReserve(r.Group, memoryDelta, commitPriority(g, retainedDelta)) {
					reply(`,
			New: `
				if !mgr.memory.AdmitWithReserve(r.Group, memoryDelta, commitPriority(g, retainedDelta)) {
					if mutant.Enabled("rejected-commit-acked") {
						reply(out)
						return
					}
					reply(`,
		}},
	},
	{
		Name:        "pending-joins-abandoned",
		Description: "pending member requests receive no response after coordinator failover",
		Scenario:    "many-groups",
		MaxSeeds:    24,
		KnownSeed:   8,
		Patches: []Patch{{
			File: "protocol/coordination/group/classic/group.go",
			Old:  `m.rejectPendingRequests(cause)`,
			New: `
				if !mutant.Enabled("pending-joins-abandoned") {
					m.rejectPendingRequests(cause)
				}`,
		}},
	},
	{
		Name:        "task-assigned-twice",
		Description: "a Streams task is assigned before its previous owner has revoked it",
		Scenario:    "streams",
		MaxSeeds:    20,
		Patches: []Patch{{
			File: "protocol/coordination/group/streams/reconcile.go",
			Old:  `if owner := g.activeOwners[t]; role == active && owner != "" && owner != m.id {`,
			New: `
				if owner := g.activeOwners[t]; role == active && owner != "" && owner != m.id &&
					!mutant.Enabled("task-assigned-twice") {`,
		}},
	},
	{
		Name:        "partition-assigned-twice",
		Description: "a partition is assigned before its previous owner has revoked it",
		Scenario:    "basic+consumers",
		MaxSeeds:    4,
		Patches: []Patch{{
			File: "protocol/coordination/group/consumer/reconcile.go",
			Old:  `if owner := g.owners[p]; owner == "" || owner == m.id {`,
			New: `
				if owner := g.owners[p]; owner == "" || owner == m.id ||
					mutant.Enabled("partition-assigned-twice") {`,
		}},
	},
	{
		Name:        "fenced-commit-accepted",
		Description: "the coordinator accepts an offset commit from a removed member",
		Scenario:    "basic+consumers",
		MaxSeeds:    8,
		KnownSeed:   1,
		Patches: []Patch{{
			File: "protocol/coordination/group/consumer/group.go",
			Old: `
				m := g.members[r.MemberID]
				switch {
				case m == nil:
					return kerr.UnknownMemberID
				case m.Classic == nil`,
			New: `
				m := g.members[r.MemberID]
				switch {
				case m == nil && mutant.Enabled("fenced-commit-accepted"):
					return nil
				case m == nil:
					return kerr.UnknownMemberID
				case m.Classic == nil`,
		}},
	},
	{
		Name:        "members-never-expire",
		Description: "members retain their assignments after timing out",
		Scenario:    "basic+consumers",
		MaxSeeds:    8,
		Patches: []Patch{{
			File: "protocol/coordination/group/member/session.go",
			Old:  `hasPassed(s.NextDeadline()) {`,
			New:  `hasPassed(s.NextDeadline()) && !mutant.Enabled("members-never-expire") {`,
		}},
	},
}

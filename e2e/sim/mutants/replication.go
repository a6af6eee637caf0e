package mutants

// replicationMutants affect Raft replication, recovery and cluster metadata.
var replicationMutants = []Mutant{
	{
		Name:        "ack-before-sync",
		Description: "a follower acknowledges entries before they are durable",
		MaxSeeds:    4,
		Patches: []Patch{{
			File: "raft/ready.go",
			Old: `
				r.submitWrite(w, fx)
				return nil`,
			New: `
				if mutant.Enabled("ack-before-sync") {
					early := w.responses
					w.responses = nil
					for _, m := range early {
						if m.GetTo() == uint64(r.id) {
							w.responses = append(w.responses, m)
						} else {
							r.outbox = append(r.outbox, m)
						}
					}
				}
				r.submitWrite(w, fx)
				return nil`,
		}},
	},
	{
		Name:        "ack-below-min-isr",
		Description: "a leader acknowledges acks=all at the commit, regardless of min.insync.replicas",
		Scenario:    "min-isr",
		MaxSeeds:    2,
		Patches: []Patch{{
			File: "actors/replica/min_isr.go",
			Old:  `a.minISR <= 1 ||`,
			New:  `a.minISR <= 1 || mutant.Enabled("ack-below-min-isr") ||`,
		}},
	},
	{
		Name:        "duplicate-below-min-isr",
		Description: "a leader acknowledges a committed duplicate without counting its copies",
		Scenario:    "min-isr",
		MaxSeeds:    700,
		KnownSeed:   71,
		Patches: []Patch{{
			File: "actors/replica/partition_handler.go",
			Old:  `p.committed.acknowledge(pending, p.last)`,
			New: `
				if mutant.Enabled("duplicate-below-min-isr") {
					pending.minISR = 0
				}
				p.committed.acknowledge(pending, p.last)`,
		}},
	},
	{
		Name:        "vote-not-persisted",
		Description: "a replica grants a vote without persisting its hard state",
		MaxSeeds:    4,
		Patches: []Patch{{
			File: "raft/ready.go",
			Old:  `voted := m.Term != nil &&`,
			New:  `voted := !mutant.Enabled("vote-not-persisted") && m.Term != nil &&`,
		}},
	},
	{
		Name:        "metadata-commit-not-persisted",
		Description: "a node applies metadata without persisting the commit index",
		MaxSeeds:    8,
		Patches: []Patch{{
			File: "raft/replica.go",
			Old:  `syncCommit: c.SyncCommit,`,
			New:  `syncCommit: c.SyncCommit && !mutant.Enabled("metadata-commit-not-persisted"),`,
		}},
	},
	{
		Name:        "write-completions-reordered",
		Description: "group commit completions are processed out of order",
		MaxSeeds:    4,
		Patches: []Patch{{
			File: "raft/ready.go",
			Old:  `w := r.inflight[0]`,
			New: `
				if n := len(r.inflight); mutant.Enabled("write-completions-reordered") && n > 1 {
					r.inflight[0], r.inflight[n-1] = r.inflight[n-1], r.inflight[0]
				}
				w := r.inflight[0]`,
		}},
	},
	{
		Name:        "incomplete-log-replay",
		Description: "recovery stops before replaying the entire log tail",
		MaxSeeds:    8,
		Patches: []Patch{{
			File: "raft/replica.go",
			Old:  `for r.last < last {`,
			New:  `for r.last < last && !(mutant.Enabled("incomplete-log-replay") && r.last >= r.state.Last.Index) {`,
		}},
	},
	{
		Name:        "replica-id-reused",
		Description: "the same replica ID is allocated twice",
		MaxSeeds:    4,
		Patches: []Patch{{
			File: "raft/metadata/apply.go",
			Old:  `i.NextReplica++`,
			New: `
				if !mutant.Enabled("replica-id-reused") || i.NextReplica%4 != 0 {
					i.NextReplica++
				}`,
		}},
	},
	{
		Name:        "raft-group-id-reused",
		Description: "a recreated topic reuses the Raft group IDs of the deleted topic",
		MaxSeeds:    8,
		Patches: []Patch{{
			File: "raft/metadata/apply.go",
			Old:  `i.NextRaftGroup++`,
			New: `
				if !mutant.Enabled("raft-group-id-reused") || i.NextRaftGroup < FirstRaftGroup+2 {
					i.NextRaftGroup++
				}`,
		}},
	},
	{
		Name:        "leader-serves-early",
		Description: "a leader serves requests before applying an entry from its own term",
		MaxSeeds:    12,
		Patches: []Patch{{
			File: "actors/replica/publish.go",
			Old: `
				case a.status.Established:
					return Leader`,
			New: `
				case a.status.Established || mutant.Enabled("leader-serves-early") &&
					a.status.Role == raft.Leader:
					return Leader`,
		}},
	},
	{
		Name:        "uncommitted-records-visible",
		Description: "consumers can read uncommitted records",
		MaxSeeds:    12,
		KnownSeed:   0,
		Patches: []Patch{{
			File: "actors/replica/partition_handler.go",
			Old:  `v.LastStable = p.machine.LastStable()`,
			New: `
				v.LastStable = p.machine.LastStable()
				if mutant.Enabled("uncommitted-records-visible") {
					v.HighWatermark = p.machine.End()
				}`,
		}},
	},
	{
		Name:        "ack-before-commit",
		Description: "the leader acknowledges records before they commit, as with acks=1",
		MaxSeeds:    8,
		Patches: []Patch{{
			File: "actors/replica/partition_handler.go",
			Old:  `p.awaitCommit(pending)`,
			New: `
				if mutant.Enabled("ack-before-commit") {
					m.Done(pending.result)
					return nil
				}
				p.awaitCommit(pending)`,
		}},
	},
	{
		Name:        "former-leader-acks",
		Description: "a former leader acknowledges appends that the new leader overwrote",
		MaxSeeds:    60,
		KnownSeed:   1,
		Patches: []Patch{{
			File: "actors/replica/partition_handler.go",
			Old:  `func (p *partitionHandler) failStaged(cause *protocol.Error) {`,
			New: `
				func (p *partitionHandler) failStaged(cause *protocol.Error) {
					if mutant.Enabled("former-leader-acks") {
						return
					}`,
		}},
	},
	{
		Name:        "premature-bootstrap",
		Description: "a node bootstraps the cluster before all expected nodes have responded",
		MaxSeeds:    16,
		Patches: []Patch{{
			File: "actors/node/internal/membership/bootstrap.go",
			Old:  `bootstrap: len(missing) == 0`,
			New: `
				bootstrap: len(missing) == 0 ||
					mutant.Enabled("premature-bootstrap") && len(missing) < len(expected)/2+1`,
		}},
	},
	{
		Name:        "corrupt-replica-votes",
		Description: "a replica with gaps in its log passes verification and votes",
		MaxSeeds:    40,
		KnownSeed:   10,
		Patches: []Patch{{
			File: "storage/memory/crash.go",
			Old:  `func (r *replica) verify() (tolerated []*storage.Damage, err error) {`,
			New: `
				func (r *replica) verify() (tolerated []*storage.Damage, err error) {
					if mutant.Enabled("corrupt-replica-votes") {
						return nil, nil
					}`,
		}},
	},
	{
		Name:        "commit-index-clamped",
		Description: "a replica that lost its log tail lowers its commit index and continues",
		MaxSeeds:    32,
		Patches: []Patch{{
			File: "storage/memory/crash.go",
			Old:  `damage, err := r.verify()`,
			New: `
				damage, err := r.verify()
				for n := len(r.entries); mutant.Enabled("commit-index-clamped") && err != nil &&
					n > 0; n = len(r.entries) {
					last := r.entries[n-1].entry
					r.entries = r.entries[:n-1]
					r.status.State.Last = storage.Position{Index: last.GetIndex() - 1, Term: r.status.State.Start.Term}
					if n > 1 {
						r.status.State.Last.Term = r.entries[n-2].entry.GetTerm()
					}
					r.status.State.Commit = min(r.status.State.Commit, r.status.State.Last.Index)
					damage, err = r.verify()
				}`,
		}},
	},
	{
		Name:        "replica-deleted-early",
		Description: "a node deletes a departing replica that is still a Raft group member",
		MaxSeeds:    40,
		Patches: []Patch{{
			File: "raft/metadata/replica.go",
			Old: `
				[][]Replica{p.Replicas, p.Leaving} {
					for _, r := range list {
						if r.Node == n && r.Incarnation`,
			New: `
				[][]Replica{p.Replicas, p.Leaving} {
					for at, r := range list {
						if mutant.Enabled("replica-deleted-early") && len(p.Leaving) > 0 && &list[at] == &p.Leaving[0] {
							break
						}
						if r.Node == n && r.Incarnation`,
		}},
	},
	{
		Name:        "no-response-on-stop",
		Description: "a stopping replica does not respond to pending requests",
		MaxSeeds:    40,
		KnownSeed:   12,
		Patches: []Patch{{
			File: "actors/replica/actor.go",
			Old: `
				a.exitIdle()
				a.handler.failPending(notLeader(0))
				a.releaseCheckpointWaiters()`,
			New: `
				a.exitIdle()
				if !mutant.Enabled("no-response-on-stop") {
					a.handler.failPending(notLeader(0))
				}
				a.releaseCheckpointWaiters()`,
		}},
	},
	{
		Name:        "bootstrap-under-replication",
		Description: "topics created during bootstrap remain permanently under-replicated",
		Scenario:    "bootstrap",
		MaxSeeds:    75,
		KnownSeed:   57,
		Patches: []Patch{{
			File: "actors/topicadmin/counts.go",
			Old:  `result.replicas = min(result.targetReplicas, max(1, nodes.eligible))`,
			New: `
				result.replicas = min(result.targetReplicas, max(1, nodes.eligible))
				if mutant.Enabled("bootstrap-under-replication") {
					result.targetReplicas = result.replicas
				}`,
		}, {
			File: "actors/node/internal/membership/formation.go",
			Old:  `if remaining <= 0 {`,
			New:  `if remaining <= 0 || mutant.Enabled("bootstrap-under-replication") {`,
		}},
	},
}

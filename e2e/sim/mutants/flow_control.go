package mutants

// flowControlMutants each break one rule of ADR 37. The scenario slow-links has seven episodes, and
// KnownSeed selects the episode that checks the rule.
var flowControlMutants = []Mutant{
	{
		Name:        "full-window-reports-unreachable",
		Description: "a full window makes the leader forget the appends in flight",
		Scenario:    "slow-links",
		MaxSeeds:    14,
		KnownSeed:   5,
		Patches: []Patch{{
			File: "raft/append_stream.go",
			Old:  `if r.hasRoom != nil && (previous < commit || !r.hasRoom(s.to, bytes)) {`,
			New: `
				if mutant.Enabled("full-window-reports-unreachable") && !r.hasRoom(s.to, bytes) {
					r.ReportUnreachable(s.to)
				}
				if r.hasRoom != nil && (previous < commit || !r.hasRoom(s.to, bytes)) {`,
		}},
	},
	{
		Name:        "full-window-pauses-all-followers",
		Description: "one follower's backlog stops the appends to the others",
		Scenario:    "slow-links",
		MaxSeeds:    14,
		Patches: []Patch{{
			File: "raft/append_stream.go",
			Old:  `func (r *Replica) filterContinuation(s *appendStream, m *raftpb.Message) bool {`,
			New: `
				func (r *Replica) filterContinuation(s *appendStream, m *raftpb.Message) bool {
					for i := range r.streams.all {
						if other := &r.streams.all[i]; mutant.Enabled("full-window-pauses-all-followers") &&
							other != s && r.hasBacklog(other) {
							return false
						}
					}`,
		}, {
			File: "raft/append_stream.go",
			Old:  `if !hasResigned {`,
			New: `
				for k := range r.streams.all {
					if other := &r.streams.all[k]; mutant.Enabled("full-window-pauses-all-followers") &&
						r.hasBacklog(other) && other.sent.Index < s.sent.Index {
						s.grantedBytes = 0
					}
				}
				if !hasResigned {`,
		}},
	},
	{
		Name:        "heartbeat-resends-entries",
		Description: "a heartbeat response makes the leader send unacknowledged entries again",
		Scenario:    "slow-links",
		MaxSeeds:    14,
		Patches: []Patch{{
			File: "raft/replica.go",
			Old:  `s.checkDue = true`,
			New: `
				s.checkDue = true
				if mutant.Enabled("heartbeat-resends-entries") && s.offerID == 0 {
					s.rewind()
				}`,
		}},
	},
	{
		Name:        "timer-resends-chunks",
		Description: "a download requests its chunks again after a period of silence",
		Scenario:    "slow-links",
		MaxSeeds:    14,
		KnownSeed:   1,
		Patches: []Patch{{
			File: "raft/download.go",
			Old:  `if d.idleTicks >= chunkPollTicks {`,
			New: `
				if mutant.Enabled("timer-resends-chunks") && d.idleTicks >= chunkPollTicks {
					d.retry(r.state.Next)
				}
				if d.idleTicks >= chunkPollTicks {`,
		}},
	},
	{
		Name:        "download-resends-offer",
		Description: "a follower reports an offer as missing while it downloads its log",
		Scenario:    "slow-links",
		MaxSeeds:    14,
		KnownSeed:   1,
		Patches: []Patch{{
			File: "raft/offer.go",
			Old:  `isDownloading := r.download.snapshot != nil &&`,
			New:  `isDownloading := !mutant.Enabled("download-resends-offer") && r.download.snapshot != nil &&`,
		}},
	},
	{
		Name:        "lost-chunks-undetected",
		Description: "a source does not state its position, so the loss of its last chunks goes unnoticed",
		Scenario:    "slow-links",
		MaxSeeds:    28,
		KnownSeed:   3,
		Patches: []Patch{{
			File: "raft/source.go",
			Old:  `case stream.seq > p.Seq &&`,
			New:  `case !mutant.Enabled("lost-chunks-undetected") && stream.seq > p.Seq &&`,
		}},
	},
	{
		Name:        "permits-unbounded",
		Description: "permits are granted however much data is queued",
		Scenario:    "slow-links",
		MaxSeeds:    14,
		Patches: []Patch{{
			File: "actors/transport/permit.go",
			Old:  `if w.closed {`,
			New:  `if w.closed || mutant.Enabled("permits-unbounded") {`,
		}},
	},
	{
		Name:        "window-unbounded",
		Description: "new entries are sent however much data is in flight",
		Scenario:    "slow-links",
		MaxSeeds:    14,
		KnownSeed:   5,
		Patches: []Patch{{
			File: "actors/transport/window.go",
			Old:  `return inFlight <= w.limit/2 ||`,
			New:  `return mutant.Enabled("window-unbounded") || inFlight <= w.limit/2 ||`,
		}},
	},
	{
		Name:        "busy-receiver-ignored",
		Description: "a sender does not pause for a follower's disk, which then drops appends",
		Scenario:    "slow-links",
		MaxSeeds:    14,
		KnownSeed:   4,
		Patches: []Patch{{
			File: "actors/transport/window.go",
			Old:  `w.receiverBusy = c.Busy`,
			New:  `w.receiverBusy = c.Busy && !mutant.Enabled("busy-receiver-ignored")`,
		}},
	},
	{
		Name:        "backlog-read-repeatedly",
		Description: "etcd/raft reads a backlog that the link cannot take yet",
		Scenario:    "slow-links",
		MaxSeeds:    14,
		Patches: []Patch{{
			File: "raft/log.go",
			Old:  `if !l.isApplying &&`,
			New:  `if !mutant.Enabled("backlog-read-repeatedly") && !l.isApplying &&`,
		}},
	},
	{
		Name:        "permits-unfair",
		Description: "the newest request receives the next permit, so one partition monopolizes the link",
		Scenario:    "slow-links",
		MaxSeeds:    14,
		Patches: []Patch{{
			File: "actors/transport/permit_queue.go",
			Old:  `p.element = q.listFor(p).PushBack(p)`,
			New: `
				p.element = q.listFor(p).PushBack(p)
				if mutant.Enabled("permits-unfair") {
					q.listFor(p).MoveToFront(p.element)
				}`,
		}},
	},
	{
		Name:        "permits-held-behind-new-entries",
		Description: "backlogs that wait behind a window of new entries use up the permits",
		Scenario:    "slow-links",
		MaxSeeds:    14,
		KnownSeed:   6,
		Patches: []Patch{{
			File: "actors/transport/permit_queue.go",
			Old:  `if q.queuedAppends[p.raftGroup] == 0 {`,
			New:  `if mutant.Enabled("permits-held-behind-new-entries") || q.queuedAppends[p.raftGroup] == 0 {`,
		}},
	},
	{
		Name:        "urgency-ignored",
		Description: "partitions without a quorum recover no sooner than the others",
		Scenario:    "slow-links",
		MaxSeeds:    14,
		KnownSeed:   2,
		Patches: []Patch{{
			File: "actors/node/internal/replicamgr/links.go",
			Old:  `return len(v.CaughtUp) < max(quorum, minISR)`,
			New:  `return !mutant.Enabled("urgency-ignored") && len(v.CaughtUp) < max(quorum, minISR)`,
		}},
	},
	{
		Name:        "writes-wait-behind-copy",
		Description: "the bulk queue is first in, first out",
		Scenario:    "slow-links",
		MaxSeeds:    14,
		Patches: []Patch{{
			File: "actors/transport/scheduler.go",
			Old:  `func (q *BulkQueue) Push(m BulkMessage) {`,
			New: `
				func (q *BulkQueue) Push(m BulkMessage) {
					if mutant.Enabled("writes-wait-behind-copy") {
						q.queue.Push(0, m, int64(m.Bytes))
						return
					}`,
		}},
	},
}

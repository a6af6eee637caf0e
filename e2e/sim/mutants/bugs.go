package mutants

// Bugs are all planted bugs. Which seeds find a bug changes whenever the code does, what share of
// them does hardly: Seeds is where a bug that is found at its share of seeds from 1000 to 1099,
// when the number was set, is missed by all with a chance of less than one in a thousand.
var Bugs = append([]Bug{
	{
		Name: "ack-before-sync", Seeds: 4, File: "raft/ready.go",
		Why: "a follower answers the leader before its own disk has the entries",
		Old: "	r.hand(w, fx)\n	return nil\n}\n\n// after delivers",
		New: `	if planted.Is("ack-before-sync") {
		early := w.responses
		w.responses = nil
		for _, m := range early {
			if m.GetTo() == uint64(r.id) {
				w.responses = append(w.responses, m)
			} else {
				r.out = append(r.out, m)
			}
		}
	}
	r.hand(w, fx)
	return nil
}

// after delivers`,
	},
	{
		Name: "unsynced-vote", Seeds: 4, File: "raft/ready.go",
		Why: "a vote is given without being written: hard state and entries are not one transaction",
		Old: "	voted := m.Term != nil &&",
		New: "	voted := !planted.Is(\"unsynced-vote\") && m.Term != nil &&",
	},
	{
		Name: "reordered-journal", Seeds: 4, File: "raft/ready.go",
		Why: "the journal's reports overtake one another",
		Old: "	w := r.inflight[0]\n",
		New: `	if n := len(r.inflight); planted.Is("reordered-journal") && n > 1 {
		r.inflight[0], r.inflight[n-1] = r.inflight[n-1], r.inflight[0]
	}
	w := r.inflight[0]
`,
	},
	{
		Name: "short-replay", Seeds: 8, File: "raft/replica.go",
		Why: "a long tail is not replayed to its end (found by the simulator's first run)",
		Old: "	for r.last < last {\n",
		New: "	for r.last < last && !(planted.Is(\"short-replay\") && r.last >= r.state.Last.Index) {\n",
	},
	{
		Name: "reused-replica-id", Seeds: 4, File: "raft/metadata/apply.go",
		Why: "a replica id is given out twice",
		Old: "			i.NextReplica++\n",
		New: "			if !planted.Is(\"reused-replica-id\") || i.NextReplica%4 != 0 {\n				i.NextReplica++\n			}\n",
	},
	{
		Name: "reused-shard-id", Seeds: 8, File: "raft/metadata/apply.go",
		Why: "a topic that is made anew shares its past's shards",
		Old: "		i.NextShard++\n",
		New: "		if !planted.Is(\"reused-shard-id\") || i.NextShard < FirstShard+2 {\n			i.NextShard++\n		}\n",
	},
	{
		Name: "stale-view", Seeds: 12, File: "actors/replica/publish.go",
		Why: "a leader serves before it has applied an entry of its own term",
		Old: "	case a.status.Established:\n		return Leader\n",
		New: "	case a.status.Established || planted.Is(\"stale-view\") && a.status.Role == raft.Leader:\n		return Leader\n",
	},
	{
		Name: "uncommitted-view", Seeds: 12, File: "actors/replica/records.go",
		Why: "consumers see what is not committed",
		Old: "	v.LastStable = c.machine.LastStable()\n",
		New: "	v.LastStable = c.machine.LastStable()\n	if planted.Is(\"uncommitted-view\") {\n		v.HighWatermark = c.machine.End()\n	}\n",
	},
	{
		Name: "ack-on-append", Seeds: 8, File: "actors/replica/records.go",
		Why: "a request is answered when its records are in the leader's log, as with acks=1",
		Old: "	c.wait(waiting{at.Until, done, m.Done})\n",
		New: "	if planted.Is(\"ack-on-append\") {\n		m.Done(done)\n		return nil\n	}\n	c.wait(waiting{at.Until, done, m.Done})\n",
	},
	{
		Name: "deposed-acks", Seeds: 60, Seed: 6, File: "actors/replica/records.go",
		Why: "a deposed leader answers for what the next one wrote in the place of its own",
		Old: "func (c *records) fail(cause *protocol.Error) {\n",
		New: "func (c *records) fail(cause *protocol.Error) {\n	if planted.Is(\"deposed-acks\") {\n		return\n	}\n",
	},
	{
		Name: "truncation-forgets", Seeds: 140, Seed: 12, File: "raft/partition/partition.go",
		Why: "a truncated tail stays in the machine: its offsets are counted although its entries are gone",
		Old: "	for n := len(p.tail); n > 0 && p.tail[n-1].index >= from; n = len(p.tail) {\n",
		New: "	if planted.Is(\"truncation-forgets\") && len(p.tail) > 0 && p.tail[len(p.tail)-1].index >= from {\n		p.tail[len(p.tail)-1].index = from - 1\n		return\n	}\n	for n := len(p.tail); n > 0 && p.tail[n-1].index >= from; n = len(p.tail) {\n",
	},
	{
		Name: "tail-not-deduplicated", Seeds: 8, File: "raft/partition/stage.go",
		Why: "a leader checks sequences against what is committed, not against its uncommitted tail",
		Old: "	if known, ok := p.staged.producers[id]; ok {\n		return known.producer\n",
		New: "	if known, ok := p.staged.producers[id]; ok && !planted.Is(\"tail-not-deduplicated\") {\n		return known.producer\n",
	},
	{
		Name: "lead-from-commit", Seeds: 20, File: "raft/partition/stage.go",
		Why: "a new leader gives out offsets from the high watermark on, not from the end of its log",
		Old: "	s.next, s.maxTime = p.End(), p.endTime()\n",
		New: "	s.next, s.maxTime = p.End(), p.endTime()\n	if planted.Is(\"lead-from-commit\") {\n		s.next = p.next\n	}\n",
	},
	{
		Name: "impatient-founder", Seeds: 16, File: "actors/node/internal/membership/bootstrap.go",
		Why: "a node founds the cluster before all expected nodes have answered",
		Old: "	return decision{found: len(wait) == 0, founders: founders, wait: wait}, nil\n",
		New: "	return decision{found: len(wait) == 0 || planted.Is(\"impatient-founder\") && len(wait) < len(expected)/2+1, founders: founders, wait: wait}, nil\n",
	},
	{
		Name: "rotten-votes", Seeds: 40, File: "storage/memory/crash.go",
		Why: "a replica whose log has holes is not noticed, and votes",
		Old: "func (r *replica) prove() error {\n",
		New: "func (r *replica) prove() error {\n	if planted.Is(\"rotten-votes\") {\n		return nil\n	}\n",
	},
	{
		Name: "clamped-commit", Seeds: 32, File: "storage/memory/crash.go",
		Why: "a log that lost its end goes on with what is left, its commit index brought down to it",
		Old: "		err := r.prove()\n",
		New: `		err := r.prove()
		for n := len(r.entries); planted.Is("clamped-commit") && err != nil && n > 0; n = len(r.entries) {
			last := r.entries[n-1].entry
			r.entries = r.entries[:n-1]
			r.held.State.Last = storage.Position{Index: last.GetIndex() - 1, Term: r.held.State.Start.Term}
			if n > 1 {
				r.held.State.Last.Term = r.entries[n-2].entry.GetTerm()
			}
			r.held.State.Commit = min(r.held.State.Commit, r.held.State.Last.Index)
			err = r.prove()
		}
`,
	},
	{
		Name: "snapshot-loses-producers", Seeds: 100, Seed: 6, File: "raft/partition/snapshot.go",
		Why: "a checkpoint does not bring the producers back",
		Old: "	p.marks = readMarks(r)\n",
		New: "	p.marks = readMarks(r)\n	if planted.Is(\"snapshot-loses-producers\") {\n		clear(p.producers)\n	}\n",
	},
	{
		Name: "leaving-forgets", Seeds: 40, File: "raft/metadata/replica.go",
		Why: "a node deletes a replica that is to leave while its shard still counts on it",
		Old: "[][]Replica{p.Replicas, p.Leaving} {\n		for _, r := range list {\n			if r.Node == n && r.Incarnation",
		New: "[][]Replica{p.Replicas, p.Leaving} {\n		for at, r := range list {\n			if planted.Is(\"leaving-forgets\") && len(p.Leaving) > 0 && &list[at] == &p.Leaving[0] {\n				break\n			}\n			if r.Node == n && r.Incarnation",
	},
	{
		Name: "old-commits", World: "many", Seeds: 8, File: "protocol/group/offsets/commit.go",
		Why: "an offset expires by the age of the commit before, so that one that was just acknowledged is deleted",
		Old: "		k := offsetKey{t.Topic, p.Partition}\n		grows += g.grows(by, k, o)\n",
		New: `		k := offsetKey{t.Topic, p.Partition}
		if before, ok := g.offsetsOrNone()[k]; ok && planted.Is("old-commits") {
			o.at = before.at
		}
		grows += g.grows(by, k, o)
`,
		Also: []Bug{{
			File: "protocol/group/offsets/commit.go",
			Old:  "// grows is how much more memory",
			New: `func (g *Group) offsetsOrNone() map[offsetKey]offset {
	if g == nil {
		return nil
	}
	return g.offsets
}

// grows is how much more memory`,
		}},
	},
	{
		Name: "early-commits", World: "many", Seeds: 24, Seed: 1, File: "protocol/group/offsets/commit.go",
		Why: "a commit is answered when it is in the coordinator's memory",
		Old: "	reply = c.Request(r.Group, reply, refuse)\n	g := c.groups[r.Group]\n	if err := mayCommit(",
		New: "	if !planted.Is(\"early-commits\") {\n		reply = c.Request(r.Group, reply, refuse)\n	}\n	g := c.groups[r.Group]\n	if err := mayCommit(",
	},
	{
		Name: "roomless-commits", World: "scant", Seeds: 8, File: "protocol/group/offsets/commit.go",
		Why: "a commit is acknowledged that there was no memory for",
		Old: "	if !c.memory.Room(grows) {\n		reply(",
		New: "	if !c.memory.Room(grows) {\n		if planted.Is(\"roomless-commits\") {\n			reply(out)\n			return\n		}\n		reply(",
	},
	{
		Name: "abandoned-joins", World: "many", Seeds: 24, Seed: 4, File: "protocol/group/classic/kind.go",
		Why: "a coordinator that moves leaves its members waiting",
		Old: "		m.refuse(cause)\n",
		New: "		if !planted.Is(\"abandoned-joins\") {\n			m.refuse(cause)\n		}\n",
	},
	{
		Name: "evicted-producers", World: "many", Seeds: 5, File: "raft/partition/partition.go",
		Why: "producers give way when they are many, and one that is alive writes twice",
		Old: "	p.producers[id] = after\n",
		New: `	p.producers[id] = after
	for planted.Is("evicted-producers") && len(p.producers) > 40 {
		oldest := id
		for other, known := range p.producers {
			if known.newest().base < p.producers[oldest].newest().base {
				oldest = other
			}
		}
		delete(p.producers, oldest)
	}
`,
	},
	{
		Name: "oversize-entry", World: "large", Seeds: 5, File: "raft/partition/stage.go",
		Why: "a batch that no store takes is proposed",
		Old: "	if len(batches) > MaxBatchBytes {\n",
		New: "	if len(batches) > MaxBatchBytes && !planted.Is(\"oversize-entry\") {\n",
		Also: []Bug{{
			File: "raft/replica.go",
			Old:  "		if len(d) > storage.MaxEntryBytes {\n",
			New:  "		if len(d) > storage.MaxEntryBytes && !planted.Is(\"oversize-entry\") {\n",
		}, {
			File: "actors/kafka/handler/produce_validate.go",
			Old:  "	if most := d.settings.MaxMessageBytes; len(b) > most {\n",
			New:  "	most := d.settings.MaxMessageBytes\n	if planted.Is(\"oversize-entry\") {\n		most *= 2\n	}\n	if len(b) > most {\n",
		}},
	},
	{
		Name: "stopped-silence", Seeds: 40, Seed: 6, File: "actors/replica/actor.go",
		Why: "a replica that is stopped answers nobody who waits for it",
		Old: "	a.wake()\n	a.content.refuse(notLeader(0))\n	a.forgetCheckpoints()\n",
		New: "	a.wake()\n	if !planted.Is(\"stopped-silence\") {\n		a.content.refuse(notLeader(0))\n	}\n	a.forgetCheckpoints()\n",
	},
	{
		Name: "kept-budget", Seeds: 16, Seed: 1, File: "actors/kafka/handler/produce.go",
		Why: "a produce with acks=0 that fails is forgotten: its connection waits, and its bytes are never given back",
		Old: "			if part.ErrorCode != 0 {\n				p.call.Refuse(",
		New: "			if part.ErrorCode != 0 && planted.Is(\"kept-budget\") {\n				return\n			}\n			if part.ErrorCode != 0 {\n				p.call.Refuse(",
	},
	{
		Name: "two-replicas", World: "young", Seeds: 75, Seed: 6, File: "actors/kafka/handler/topic_new.go",
		Why: "topics that are created while the cluster forms get as many replicas as there are nodes then, for ever",
		Old: "	n.replicas = min(n.wanted, max(1, c.Image().Homes()))\n",
		New: "	n.replicas = min(n.wanted, max(1, c.Image().Homes()))\n	if planted.Is(\"two-replicas\") {\n		n.wanted = n.replicas\n	}\n",
		Also: []Bug{{
			File: "actors/node/internal/membership/forming.go",
			Old:  "	if left <= 0 {\n",
			New:  "	if left <= 0 || planted.Is(\"two-replicas\") {\n",
		}},
	},
	{
		Name: "lost-end", World: "logs", Seeds: 48, Seed: 1, File: "raft/partition/sweep.go",
		Why: "a cleaning leaves nothing of the last batch when all its records go, so that no reader comes to the end of the log",
		Old: "	if s.emptied != nil {\n",
		New: "	if s.emptied != nil && !planted.Is(\"lost-end\") {\n",
		Also: []Bug{{
			File: "actors/replica/logreader/log.go",
			Old:  "	if len(r.out) == 0 && !r.full {\n",
			New:  "	if len(r.out) == 0 && !r.full && !planted.Is(\"lost-end\") {\n",
		}},
	},
	{
		Name: "live-tombstones", World: "logs", Seeds: 4, File: "raft/partition/sweep.go",
		Why: "a tombstone is dropped by the cleaning that goes over it first, before what it deletes",
		Old: "		if r.Key != nil && r.Offset >= s.Dirty && r.Offset < s.Upto {\n",
		New: "		if r.Key != nil && r.Offset >= s.Dirty && r.Offset < s.Upto && !(planted.Is(\"live-tombstones\") && r.Null) {\n",
	},
	{
		Name: "first-of-key", World: "logs", Seeds: 8, Seed: 2, File: "raft/partition/sweep.go",
		Why: "a cleaning keeps nothing of a key whose last record lies in its first stretch",
		Old: "	if last, ok := s.round.seen(keyOf(r.Key)); ok && last > r.Offset {\n",
		New: "	if last, ok := s.round.seen(keyOf(r.Key)); ok && (last > r.Offset || planted.Is(\"first-of-key\") && last == r.Offset && last == s.Dirty) {\n",
	},
	{
		Name: "young-deleted", World: "logs", Seeds: 10, File: "raft/partition/plan.go",
		Why: "records are deleted at half the age that retention.ms says",
		Old: "	if !policy.Delete {\n		return p.start\n	}\n",
		New: "	if !policy.Delete {\n		return p.start\n	}\n	if planted.Is(\"young-deleted\") {\n		policy.RetentionMS /= 2\n	}\n",
	},
	{
		Name: "stuck-cleaner", World: "logs", Seeds: 90, Seed: 20, File: "actors/node/internal/logmgr/cleaning.go",
		Why: "the cleaner of a node waits for ever for a replica that stopped leading",
		Old: "	ref.Send(&replica.Tend{Policy: policy, Now: now, Done: func(got replica.Tended) { t = got; close(done) }})\n",
		New: "	ref.Send(&replica.Tend{Policy: policy, Now: now, Done: func(got replica.Tended) {\n		t = got\n		if t.Err == nil || !planted.Is(\"stuck-cleaner\") {\n			close(done)\n		}\n	}})\n",
	},
	{
		Name: "forgotten-epochs", Seeds: 40, Seed: 1, File: "raft/partition/epochs.go",
		Why: "an epoch whose records were all trimmed is told to be unknown, and Java's consumer takes that for a truncation",
		Old: "	if i == 0 {\n		return asked, end\n	}\n",
		New: "	if i == 0 && planted.Is(\"forgotten-epochs\") {\n		return -1, -1\n	}\n	if i == 0 {\n		return asked, end\n	}\n",
	},
	{
		Name: "forgotten-records", Seeds: 4, File: "actors/kafka/handler/produce.go",
		Why: "of records that are committed some stay counted as under way",
		Old: "		p.books.Give(inflight.Records, 1)\n",
		New: "		if !planted.Is(\"forgotten-records\") || a.BaseOffset%16 != 0 {\n			p.books.Give(inflight.Records, 1)\n		}\n",
	},
	{
		Name: "shared-tasks", World: "streams", Seeds: 20, File: "protocol/group/streams/next.go",
		Why: "a worker is told to do a task before the one that does it has given it up",
		Old: "	if by := g.does[t]; role == active && by != \"\" && by != m.id {\n",
		New: "	if by := g.does[t]; role == active && by != \"\" && by != m.id && !planted.Is(\"shared-tasks\") {\n",
	},
	{
		Name: "unkept-reports", World: "shares", Seeds: 20, File: "actors/sharepartition/take.go",
		Why: "a member is told that its acknowledgement counts before it is durable",
		Old: "	p.unsaved, p.wakeWaiters = append(p.unsaved, r.Done), true\n",
		New: "	if p.wakeWaiters = true; planted.Is(\"unkept-reports\") {\n		r.Done(nil)\n		return\n	}\n	p.unsaved = append(p.unsaved, r.Done)\n",
	},
	{
		Name: "shared-locks", World: "shares", Seeds: 8, File: "protocol/sharedelivery/late.go",
		Why: "a record is handed out that a member has, and whoever had it may report on it",
		Old: "func (p *Partition) free(r *run) bool { return ",
		New: "func (p *Partition) free(r *run) bool {\n	return r.State == Acquired && planted.Is(\"shared-locks\") || ",
		Also: []Bug{{
			File: "protocol/sharedelivery/late.go",
			Old:  "r.until == 0 && !p.unread(r) }\n",
			New:  "r.until == 0 && !p.unread(r)\n}\n",
		}, {
			File: "protocol/sharedelivery/acknowledge.go",
			Old:  "(r.State != Acquired || r.member != member)",
			New:  "(r.State != Acquired || r.member != member && !planted.Is(\"shared-locks\"))",
		}},
	},
	{
		Name: "early-jobs", World: "shares", Seeds: 8, File: "protocol/sharedelivery/late.go",
		Why: "a record is handed out before its time if another in its batch is due",
		Old: "	case ms <= 0:\n",
		New: "	case ms <= 0 || planted.Is(\"early-jobs\") && len(l.runs) > 0 && l.runs[len(l.runs)-1].read:\n",
	},
	{
		Name: "forgotten-letters", World: "shares", Seeds: 40, Seed: 1, File: "protocol/sharedelivery/partition.go",
		Why: "whoever leads next writes no dead letters of what was given up before",
		Old: "		if b.State == Acquired {\n			b.State = Available\n		}\n		r := run{Batch: b}\n",
		New: "		if b.State == Acquired {\n			b.State = Available\n		}\n		if b.State == Archiving && planted.Is(\"forgotten-letters\") {\n			b.State = Archived\n		}\n		r := run{Batch: b}\n",
	},
	{
		Name: "early-letters", World: "shares", Seeds: 90, Seed: 1, File: "protocol/sharedelivery/letters.go",
		Why: "a dead letter is written before it is durable that its record does not come again",
		Old: "		if r := &p.runs[i]; r.State == Archiving && r.letter.step == owed {\n",
		New: "		if r := &p.runs[i]; r.State == Archiving && (r.letter.step == owed || planted.Is(\"early-letters\") && r.letter.step < owed) {\n",
	},
	{
		Name: "miscounted-deliveries", World: "shares", Seeds: 4, File: "protocol/sharedelivery/partition.go",
		Why: "a delivery counts twice if its record was delivered before",
		Old: "		r.State, r.Count, r.member, r.until, r.times = Acquired, r.Count+1,",
		New: "		if r.Count > 0 && planted.Is(\"miscounted-deliveries\") {\n			r.Count++\n		}\n		r.State, r.Count, r.member, r.until, r.times = Acquired, r.Count+1,",
	},
	{
		Name: "shared-partitions", World: "plain+consumers", Seeds: 4, File: "protocol/group/consumer/reconcile.go",
		Why: "a member is told to read a partition before the one that reads it has given it up",
		Old: "		if owner := g.owners[p]; owner == \"\" || owner == m.id {\n",
		New: "		if owner := g.owners[p]; owner == \"\" || owner == m.id || planted.Is(\"shared-partitions\") {\n",
	},
	{
		Name: "fenced-commits", World: "plain+consumers", Seeds: 8, Seed: 1, File: "protocol/group/consumer/kind.go",
		Why: "the commit counts of somebody who is a member no more",
		Old: "	m := g.members[r.MemberID]\n	switch {\n	case m == nil:\n		return kerr.UnknownMemberID\n	case r.Generation ==",
		New: "	m := g.members[r.MemberID]\n	switch {\n	case m == nil && planted.Is(\"fenced-commits\"):\n		return nil\n	case m == nil:\n		return kerr.UnknownMemberID\n	case r.Generation ==",
	},
	{
		Name: "undead-members", World: "plain+consumers", Seeds: 8, File: "protocol/group/consumer/time.go",
		Why: "members that are not heard of keep what they have",
		Old: "		if m.overdue(now) {\n",
		New: "		if m.overdue(now) && !planted.Is(\"undead-members\") {\n",
	},
}, ofTransactions...)

package mutants

// partitionMutants affect the produce path, partition state, retention and log compaction.
var partitionMutants = []Mutant{
	{
		Name:        "truncated-offsets-retained",
		Description: "the state machine still counts the offsets of truncated entries",
		MaxSeeds:    140,
		KnownSeed:   10,
		Patches: []Patch{{
			File: "raft/partition/partition.go",
			Old:  `for n := len(p.tail); n > 0 && p.tail[n-1].index >= from; n = len(p.tail) {`,
			New: `
				if mutant.Enabled("truncated-offsets-retained") && len(p.tail) > 0 &&
					p.tail[len(p.tail)-1].index >= from {
					p.tail[len(p.tail)-1].index = from - 1
					return
				}
				for n := len(p.tail); n > 0 && p.tail[n-1].index >= from; n = len(p.tail) {`,
		}},
	},
	{
		Name:        "tail-not-deduplicated",
		Description: "the leader ignores uncommitted batches when checking sequence numbers",
		MaxSeeds:    8,
		Patches: []Patch{{
			File: "raft/partition/stage.go",
			Old: `
				if known, ok := p.staged.producers[id]; ok {
					return known.producer`,
			New: `
				if known, ok := p.staged.producers[id]; ok && !mutant.Enabled("tail-not-deduplicated") {
					return known.producer`,
		}},
	},
	{
		Name:        "rejections-forgotten",
		Description: "a batch overtakes a rejected batch that did not fit in the replica's table",
		Scenario:    "producer-crowd",
		MaxSeeds:    8,
		KnownSeed:   2,
		Patches: []Patch{{
			File: "raft/partition/rejected_batch.go",
			Old:  `if p.rejected.incomplete || o.MayFollowRejection {`,
			New:  `if (p.rejected.incomplete || o.MayFollowRejection) && !mutant.Enabled("rejections-forgotten") {`,
		}},
	},
	{
		Name:        "gap-after-rejection",
		Description: "the batch after a rejected batch gets a sequence error, so librdkafka creates duplicates",
		Scenario:    "min-isr",
		MaxSeeds:    60,
		KnownSeed:   7,
		Patches: []Patch{{
			File: "actors/kafka/handler/produce_rejections.go",
			Old:  `if !slices.ContainsFunc(r.recent, b.follows) {`,
			New:  `if !slices.ContainsFunc(r.recent, b.follows) || mutant.Enabled("gap-after-rejection") {`,
		}},
	},
	{
		Name:        "append-at-high-watermark",
		Description: "a new leader assigns offsets from the high watermark instead of the log end",
		MaxSeeds:    20,
		Patches: []Patch{{
			File: "raft/partition/stage.go",
			Old:  `s.next = p.End(); s.maxTime = p.endTime()`,
			New: `
				s.next = p.End()
				s.maxTime = p.endTime()
				if mutant.Enabled("append-at-high-watermark") {
					s.next = p.next
				}`,
		}},
	},
	{
		Name:        "snapshot-loses-producers",
		Description: "restoring a checkpoint discards producer state",
		MaxSeeds:    100,
		KnownSeed:   4,
		Patches: []Patch{{
			File: "raft/partition/snapshot.go",
			Old:  `p.segments = readSegmentIndex(r)`,
			New: `
				p.segments = readSegmentIndex(r)
				if mutant.Enabled("snapshot-loses-producers") {
					clear(p.producers)
				}`,
		}},
	},
	{
		Name:        "active-producer-evicted",
		Description: "an active producer's state is evicted, so its retries create duplicates",
		Scenario:    "many-groups",
		MaxSeeds:    5,
		Patches: []Patch{{
			File: "raft/partition/partition.go",
			Old:  `p.producers[id] = after`,
			New: `
				p.producers[id] = after
				for mutant.Enabled("active-producer-evicted") && len(p.producers) > 40 {
					oldest := id
					for other, known := range p.producers {
						if known.lastBatch().base < p.producers[oldest].lastBatch().base {
							oldest = other
						}
					}
					delete(p.producers, oldest)
				}`,
		}},
	},
	{
		Name:        "oversized-entry",
		Description: "the leader proposes a batch that exceeds the storage entry size limit",
		Scenario:    "large",
		MaxSeeds:    5,
		Patches: []Patch{{
			File: "raft/partition/stage.go",
			Old:  `if len(batches) > MaxBatchBytes {`,
			New:  `if len(batches) > MaxBatchBytes && !mutant.Enabled("oversized-entry") {`,
		}, {
			File: "raft/replica.go",
			Old:  `if len(d) > storage.MaxEntryBytes {`,
			New:  `if len(d) > storage.MaxEntryBytes && !mutant.Enabled("oversized-entry") {`,
		}, {
			File: "actors/kafka/handler/produce_validate.go",
			Old:  `if limit := bv.settings.MaxMessageBytes; len(b) > limit {`,
			New: `
				limit := bv.settings.MaxMessageBytes
				if mutant.Enabled("oversized-entry") {
					limit *= 2
				}
				if len(b) > limit {`,
		}},
	},
	{
		Name:        "produce-memory-leak",
		Description: "a failed acks=0 request blocks its connection and never releases its memory",
		MaxSeeds:    16,
		KnownSeed:   0,
		Patches: []Patch{{
			File: "actors/kafka/handler/produce.go",
			Old: `
				if part.ErrorCode != 0 {
					p.call.CloseConnection(`,
			New: `
				if part.ErrorCode != 0 && mutant.Enabled("produce-memory-leak") {
					return
				}
				if part.ErrorCode != 0 {
					p.call.CloseConnection(`,
		}},
	},
	{
		Name:        "compaction-drops-log-end",
		Description: "compaction removes an empty final batch, so consumers never reach the log end",
		Scenario:    "compaction",
		MaxSeeds:    48,
		KnownSeed:   8,
		Patches: []Patch{{
			File: "raft/partition/compactor.go",
			Old:  `if c.emptyTail != nil {`,
			New:  `if c.emptyTail != nil && !mutant.Enabled("compaction-drops-log-end") {`,
		}, {
			File: "actors/replica/logreader/log.go",
			Old:  `if len(r.out) == 0 && !r.full && r.skippedTo == 0 {`,
			New:  `if len(r.out) == 0 && !r.full && r.skippedTo == 0 && !mutant.Enabled("compaction-drops-log-end") {`,
		}},
	},
	{
		Name:        "tombstone-ignored",
		Description: "compaction retains records that a tombstone deletes",
		Scenario:    "compaction",
		MaxSeeds:    4,
		Patches: []Patch{{
			File: "raft/partition/compactor.go",
			Old:  `if r.Key != nil && r.Offset >= c.Dirty && r.Offset < c.Upto {`,
			New: `
				if r.Key != nil && r.Offset >= c.Dirty && r.Offset < c.Upto &&
					!(mutant.Enabled("tombstone-ignored") && r.Tombstone) {`,
		}},
	},
	{
		Name:        "compaction-drops-latest",
		Description: "compaction removes a key's latest record if it is at the first dirty offset",
		Scenario:    "compaction",
		MaxSeeds:    8,
		KnownSeed:   2,
		Patches: []Patch{{
			File: "raft/partition/compactor.go",
			Old:  `if last, ok := c.offsets.lookup(digestKey(r.Key)); ok && last > r.Offset {`,
			New: `
				if last, ok := c.offsets.lookup(digestKey(r.Key)); ok && (last > r.Offset ||
					mutant.Enabled("compaction-drops-latest") && last == r.Offset && last == c.Dirty) {`,
		}},
	},
	{
		Name:        "retention-halved",
		Description: "records are deleted after half of retention.ms",
		Scenario:    "compaction",
		MaxSeeds:    10,
		KnownSeed:   1,
		Patches: []Patch{{
			File: "raft/partition/plan.go",
			Old: `
				if !policy.Delete {
					return p.start
				}`,
			New: `
				if !policy.Delete {
					return p.start
				}
				if mutant.Enabled("retention-halved") {
					policy.RetentionMS /= 2
				}`,
		}},
	},
	{
		Name:        "compaction-hangs",
		Description: "log compaction waits indefinitely for a replica that lost leadership",
		Scenario:    "compaction",
		MaxSeeds:    90,
		KnownSeed:   8,
		Patches: []Patch{{
			File: "actors/node/internal/logmgr/compaction.go",
			Old:  `close(done)`,
			New: `
				if result.Err == nil || !mutant.Enabled("compaction-hangs") {
					close(done)
				}`,
		}},
	},
	{
		Name:        "trimmed-epoch-unknown",
		Description: "a trimmed leader epoch is reported as unknown, which Java consumers treat as truncation",
		MaxSeeds:    40,
		Patches: []Patch{{
			File: "raft/partition/epochs.go",
			Old: `
				if i == 0 {
					return requested, end
				}`,
			New: `
				if i == 0 && mutant.Enabled("trimmed-epoch-unknown") {
					return -1, -1
				}
				if i == 0 {
					return requested, end
				}`,
		}},
	},
	{
		Name:        "inflight-counter-leak",
		Description: "some committed records remain counted as in flight",
		MaxSeeds:    4,
		Patches: []Patch{{
			File: "actors/kafka/handler/produce.go",
			Old:  `p.counters.Release(inflight.Records, 1)`,
			New: `
				if !mutant.Enabled("inflight-counter-leak") || a.BaseOffset%16 != 0 {
					p.counters.Release(inflight.Records, 1)
				}`,
		}},
	},
}

package mutants

// combinedMutants disable the fixes of bugs that appear only if features are combined.
var combinedMutants = []Mutant{
	{
		Name:        "copy-owns-original-objects",
		Description: "a copy of a cluster's disks deletes and supersedes the original's objects",
		Scenario:    "combined",
		MaxSeeds:    40,
		KnownSeed:   1,
		Patches: []Patch{{
			File: "actors/tiering/owner.go",
			Old:  `c := comparison{claim: o.cluster.Image().Bucket.Claim, stored: stored}`,
			New: `
				c := comparison{claim: o.cluster.Image().Bucket.Claim, stored: stored}
				if mutant.Enabled("copy-owns-original-objects") {
					return c
				}`,
		}},
	},
	{
		Name:        "clusters-share-producer-ids",
		Description: "all clusters allocate producer IDs from 0",
		Scenario:    "combined",
		MaxSeeds:    30,
		KnownSeed:   1008,
		Patches: []Patch{{
			File: "raft/metadata/apply.go",
			Old:  `case a.Random == 0:`,
			New:  `case a.Random == 0 || mutant.Enabled("clusters-share-producer-ids"):`,
		}},
	},
	{
		Name:        "compact-active-segment",
		Description: "compaction starts after 64 KiB, regardless of segment.bytes",
		Scenario:    "combined",
		MaxSeeds:    60,
		KnownSeed:   2,
		Patches: []Patch{{
			File: "raft/partition/plan.go",
			Old:  `maxAge := min(policy.SegmentMS, policy.MaxLagMS)`,
			New: `
				if mutant.Enabled("compact-active-segment") {
					policy.SegmentBytes = min(policy.SegmentBytes, 64<<10)
				}
				maxAge := min(policy.SegmentMS, policy.MaxLagMS)`,
		}},
	},
	{
		Name:        "point-dated-before-cut",
		Description: "a restore point contains changes that are later than its time",
		Scenario:    "combined",
		MaxSeeds:    120,
		KnownSeed:   4,
		Patches: []Patch{{
			File: "actors/backup/writer.go",
			Old:  `p.PointInfo = newPointInfo(p.ClusterID, p.Sequence, w.Runtime.Now().Add(time.Millisecond-1))`,
			New: `
				if !mutant.Enabled("point-dated-before-cut") {
					p.PointInfo = newPointInfo(p.ClusterID, p.Sequence, w.Runtime.Now().Add(time.Millisecond-1))
				}`,
		}},
	},
	{
		Name:        "offsets-served-during-restore",
		Description: "OffsetFetch reports no offset while a topic is being restored",
		Scenario:    "combined",
		MaxSeeds:    10,
		KnownSeed:   1,
		Patches: []Patch{{
			File: "actors/kafka/handler/security_authorize.go",
			Old:  `t != nil && t.Restoring`,
			New:  `t != nil && t.Restoring && !mutant.Enabled("offsets-served-during-restore")`,
		}},
	},
	{
		Name:        "mirror-copies-without-acls",
		Description: "a mirror copies topics and records although their ACLs are missing",
		Scenario:    "combined",
		MaxSeeds:    40,
		KnownSeed:   1003,
		Patches: []Patch{{
			File: "actors/mirror/acls.go",
			Old:  `if err != nil { return fmt.Errorf("copying waits for the source's ACLs: %w", err) }`,
			New: `
				if err != nil && !mutant.Enabled("mirror-copies-without-acls") {
					return fmt.Errorf("copying waits for the source's ACLs: %w", err)
				}`,
		}, {
			File: "actors/mirror/acls.go",
			Old:  `return len(f.Batches) > 0 &&`,
			New:  `return !mutant.Enabled("mirror-copies-without-acls") && len(f.Batches) > 0 &&`,
		}},
	},
	{
		Name:        "fetch-serves-empty-batches",
		Description: "Fetch returns the empty batches that fill offset gaps",
		Scenario:    "combined",
		MaxSeeds:    20,
		KnownSeed:   0,
		Patches: []Patch{{
			File: "actors/replica/logreader/consumer.go",
			Old:  `limits.skipEmpty = true`,
			New:  `limits.skipEmpty = !mutant.Enabled("fetch-serves-empty-batches")`,
		}},
	},
	{
		Name:        "mirror-misses-deletions",
		Description: "a mirror assumes that its source retains tombstones and markers for a minute",
		Scenario:    "combined",
		MaxSeeds:    200,
		KnownSeed:   47,
		Patches: []Patch{{
			File: "actors/mirror/gaps.go",
			Old:  `lag := now - t.syncedAt`,
			New: `
				if mutant.Enabled("mirror-misses-deletions") && now-t.syncedAt < 60_000 {
					return false
				}
				lag := now - t.syncedAt`,
		}},
	},
	{
		Name:        "promotion-omits-share-groups",
		Description: "a promotion does not copy the start offsets of share groups",
		Scenario:    "combined",
		MaxSeeds:    40,
		KnownSeed:   9,
		Patches: []Patch{{
			File: "actors/mirror/shares.go",
			Old:  `g.Share && g.Err == nil`,
			New:  `g.Share && g.Err == nil && !mutant.Enabled("promotion-omits-share-groups")`,
		}},
	},
	{
		Name:        "promotion-ignores-deletions",
		Description: "a promotion succeeds although the mirror has records that the source deleted",
		Scenario:    "combined",
		MaxSeeds:    100,
		KnownSeed:   11,
		Patches: []Patch{{
			File: "actors/mirror/diff/compare.go",
			Old:  `b.Start < min(a.Start, b.End)`,
			New:  `b.Start < min(a.Start, b.End) && !mutant.Enabled("promotion-ignores-deletions")`,
		}},
	},
}

package mutants

// tieringMutants affect tiered storage.
var tieringMutants = []Mutant{
	{
		Name:        "local-trim-before-upload",
		Description: "local retention deletes records whose upload is not committed",
		Scenario:    "tiered",
		MaxSeeds:    20,
		Patches: []Patch{{
			File: "raft/partition/remote_plan.go",
			Old:  `plan.TrimLocalTo = p.agedOffset(t.LocalMS, t.LocalBytes, now, from, false)`,
			New: `
				if mutant.Enabled("local-trim-before-upload") {
					from = plan.UploadTo
				}
				plan.TrimLocalTo = p.agedOffset(t.LocalMS, t.LocalBytes, now, from, false)`,
		}, {
			File: "raft/partition/remote.go",
			Old:  `to = min(to, p.remote.Manifest.End()); if to > p.LocalStart() {`,
			New: `
				if !mutant.Enabled("local-trim-before-upload") {
					to = min(to, p.remote.Manifest.End())
				}
				if to > p.LocalStart() {`,
		}},
	},
	{
		Name:        "sweep-deletes-pending-upload",
		Description: "the collector treats an object whose commit is in flight as an orphan",
		Scenario:    "tiered",
		MaxSeeds:    20,
		Patches: []Patch{{
			File: "actors/tiering/sweep.go",
			Old:  `name.Nonce < s.Decided`,
			New:  `(name.Nonce < s.Decided || mutant.Enabled("sweep-deletes-pending-upload"))`,
		}},
	},
	{
		Name:        "segment-omits-later-abort",
		Description: "a segment lists an aborted transaction only if it contains the marker",
		Scenario:    "tiered",
		MaxSeeds:    20,
		Patches: []Patch{{
			File: "actors/tiering/segment.go",
			Old:  `object, ref := w.Finish(`,
			New: `
				if mutant.Enabled("segment-omits-later-abort") {
					maps.DeleteFunc(aborted, func(marker int64, _ remotelog.Aborted) bool { return marker >= w.End() })
				}
				object, ref := w.Finish(`,
		}},
	},
}

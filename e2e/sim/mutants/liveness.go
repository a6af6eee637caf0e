package mutants

// livenessMutants affect availability during a persistent fault.
var livenessMutants = []Mutant{
	{
		Name:        "hung-disk-retains-leadership",
		Description: "a node with a hung disk remains the leader",
		Scenario:    "liveness",
		MaxSeeds:    48,
		KnownSeed:   0,
		Patches: []Patch{{
			File: "actors/nodehealth/faults.go",
			Old:  `m.disk.observe(slow)`,
			New:  `m.disk.observe(!mutant.Enabled("hung-disk-retains-leadership") && slow)`,
		}},
	},
	{
		Name:        "slow-disk-retains-leadership",
		Description: "a very slow disk counts as healthy if its writes complete",
		Scenario:    "liveness",
		MaxSeeds:    48,
		KnownSeed:   1,
		Patches: []Patch{{
			File: "actors/node/internal/liveness/probes.go",
			Old:  `return wait, max(d.latency, wait)`,
			New: `if mutant.Enabled("slow-disk-retains-leadership") {
					return wait, wait
				}
				return wait, max(d.latency, wait)`,
		}},
	},
	{
		Name:        "stalled-leader-never-resigns",
		Description: "a leader that cannot replicate continues to send heartbeats",
		Scenario:    "liveness",
		MaxSeeds:    48,
		KnownSeed:   2,
		Patches: []Patch{{
			File: "actors/replica/stall.go",
			Old:  `if a.ref.IsStalled() {`,
			New:  `if !mutant.Enabled("stalled-leader-never-resigns") && a.ref.IsStalled() {`,
		}},
	},
	{
		Name:        "leadership-returns-to-impaired",
		Description: "the balancer returns leadership to an impaired node",
		Scenario:    "liveness",
		MaxSeeds:    48,
		KnownSeed:   2,
		Patches: []Patch{{
			File: "actors/node/internal/leadership/balance.go",
			Old:  `!mgr.isStable(first.Node)`,
			New:  `!mutant.Enabled("leadership-returns-to-impaired") && !mgr.isStable(first.Node)`,
		}},
	},
	{
		Name:        "broken-link-ignored",
		Description: "both ends of a broken link continue to lead",
		Scenario:    "liveness",
		MaxSeeds:    48,
		KnownSeed:   3,
		Patches: []Patch{{
			File: "actors/nodehealth/links.go",
			Old:  `m.link.observe(mustYield)`,
			New:  `m.link.observe(!mutant.Enabled("broken-link-ignored") && mustYield)`,
		}},
	},
	{
		Name:        "absolute-disk-threshold",
		Description: "a node fails over although all disks are equally slow",
		Scenario:    "liveness",
		MaxSeeds:    48,
		KnownSeed:   4,
		Patches: []Patch{{
			File: "actors/nodehealth/faults.go",
			Old:  `m.isLiveMajority(faster)`,
			New:  `(mutant.Enabled("absolute-disk-threshold") || m.isLiveMajority(faster))`,
		}},
	},
	{
		Name:        "fixed-handshake-timeout",
		Description: "peer verification never allows more time for a slow network",
		Scenario:    "liveness",
		MaxSeeds:    48,
		KnownSeed:   5,
		Patches: []Patch{{
			File: "actors/component/rpc/timeout.go",
			Old:  `if 2*elapsed <= base {`,
			New:  `if mutant.Enabled("fixed-handshake-timeout") || 2*elapsed <= base {`,
		}},
	},
	{
		Name:        "impaired-node-ready",
		Description: "an impaired node passes its readiness check",
		Scenario:    "liveness",
		MaxSeeds:    48,
		KnownSeed:   2,
		Patches: []Patch{{
			File: "actors/node/internal/status/status.go",
			Old:  `case local.State == nodehealth.Impaired:`,
			New:  `case !mutant.Enabled("impaired-node-ready") && local.State == nodehealth.Impaired:`,
		}},
	},
	{
		Name:        "pause-counts-as-silence",
		Description: "a node makes up for the rounds that it missed while it was paused",
		Scenario:    "health",
		MaxSeeds:    12,
		Patches: []Patch{{
			File: "actors/node/internal/liveness/monitor.go",
			Old:  `previous = now`,
			New: `for mutant.Enabled("pause-counts-as-silence") && now.Sub(previous) > 2*nodehealth.RoundInterval {
					previous = previous.Add(nodehealth.RoundInterval)
					m.runRound(nodehealth.Input{Members: m.node.Peers(), HasStalledLeader: func() bool { return false }})
				}
				previous = now`,
		}},
	},
	{
		Name:        "best-connected-node-yields",
		Description: "the wrong end of a broken link yields",
		Scenario:    "health",
		MaxSeeds:    12,
		KnownSeed:   7,
		Patches: []Patch{{
			File: "actors/nodehealth/links.go",
			Old:  `return r.reached < other.reached`,
			New:  `return (r.reached < other.reached) != mutant.Enabled("best-connected-node-yields")`,
		}},
	},
	{
		Name:        "isolated-rack-traps-clients",
		Description: "isolated nodes name each other as leaders",
		Scenario:    "health",
		MaxSeeds:    54,
		KnownSeed:   19,
		Patches: []Patch{{
			File: "actors/node/internal/leadership/manager.go",
			Old:  `return p != nil && hasLiveMajority(p, view)`,
			New:  `return p != nil && (mutant.Enabled("isolated-rack-traps-clients") || hasLiveMajority(p, view))`,
		}},
	},
}

package mutants

// shareMutants affect share group delivery.
var shareMutants = []Mutant{
	{
		Name:        "share-ack-before-durable",
		Description: "a share acknowledgement succeeds before it is durable",
		Scenario:    "shares",
		MaxSeeds:    20,
		KnownSeed:   0,
		Patches: []Patch{{
			File: "actors/sharepartition/request.go",
			Old:  `p.unsaved = append(p.unsaved, r.Done)`,
			New: `
				if mutant.Enabled("share-ack-before-durable") {
					r.Done(nil)
					return
				}
				p.unsaved = append(p.unsaved, r.Done)`,
		}},
	},
	{
		Name:        "acquisition-lock-ignored",
		Description: "an acquired record is delivered again, and any member can acknowledge it",
		Scenario:    "shares",
		MaxSeeds:    8,
		Patches: []Patch{{
			File: "protocol/sharedelivery/partition.go",
			Old:  `func (r *run) isReady() bool { return`,
			New: `
				func (r *run) isReady() bool {
					return r.State == Acquired && mutant.Enabled("acquisition-lock-ignored") ||`,
		}, {
			File: "protocol/sharedelivery/acknowledge.go",
			Old:  `if r.State != Acquired || r.member != member {`,
			New:  `if r.State != Acquired || r.member != member && !mutant.Enabled("acquisition-lock-ignored") {`,
		}},
	},
	{
		Name:        "delivery-delay-ignored",
		Description: "a delayed record is delivered early if another record in its batch is due",
		Scenario:    "shares",
		MaxSeeds:    8,
		Patches: []Patch{{
			File: "protocol/sharedelivery/delayed.go",
			Old:  `case ms <= 0:`,
			New: `
				case ms <= 0 || mutant.Enabled("delivery-delay-ignored") && len(l.runs) > 0 &&
					l.runs[len(l.runs)-1].scanned:`,
		}},
	},
	{
		Name:        "dead-letter-lost",
		Description: "a new leader archives pending dead-letter records without writing them",
		Scenario:    "shares",
		MaxSeeds:    40,
		KnownSeed:   0,
		Patches: []Patch{{
			File: "protocol/sharedelivery/partition.go",
			Old: `
				if b.State == Acquired {
					b.State = Available
				}
				r := run{Batch: b}`,
			New: `
				if b.State == Acquired {
					b.State = Available
				}
				if b.State == Archiving && mutant.Enabled("dead-letter-lost") {
					b.State = Archived
				}
				r := run{Batch: b}`,
		}},
	},
	{
		Name:        "dead-letter-skipped-on-failure",
		Description: "a record is archived although the write of its dead letter failed",
		Scenario:    "shares",
		MaxSeeds:    10,
		Patches: []Patch{{
			File: "actors/sharepartition/deadletter/writer.go",
			Old:  `return Result{Upto: first, Err: err}`,
			New: `
				if mutant.Enabled("dead-letter-skipped-on-failure") {
					return Result{Upto: first + 1}
				}
				return Result{Upto: first, Err: err}`,
		}},
	},
	{
		Name:        "dead-letter-before-durable",
		Description: "a dead-letter record is written before the Archiving state is durable",
		Scenario:    "shares",
		MaxSeeds:    90,
		Patches: []Patch{{
			File: "protocol/sharedelivery/dead_letter.go",
			Old:  `func (p *Partition) BeginDeadLetters() (all []DeadLetter) {`,
			New: `
				func (p *Partition) BeginDeadLetters() (all []DeadLetter) {
					if mutant.Enabled("dead-letter-before-durable") {
						p.advanceDeadLetters(stageDecided, stageReady)
						p.advanceDeadLetters(stageSaving, stageReady)
					}`,
		}},
	},
	{
		Name:        "redelivery-counted-twice",
		Description: "a redelivery increments the delivery count twice",
		Scenario:    "shares",
		MaxSeeds:    4,
		Patches: []Patch{{
			File: "protocol/sharedelivery/partition.go",
			Old:  `r.Count++`,
			New: `
				if r.Count > 0 && mutant.Enabled("redelivery-counted-twice") {
					r.Count++
				}
				r.Count++`,
		}},
	},
}

package sharedelivery

// deadLetterState tracks the dead-letter write of an Archiving run.
type deadLetterState struct {
	stage    deadLetterStage
	rejected bool // rejected by a member, as opposed to reaching the delivery limit
}

// deadLetterStage is the progress of a dead-letter write. The write starts only after the Archiving
// state is durable, or the next leader could redeliver the record.
type deadLetterStage int8

const (
	stageDecided deadLetterStage = iota
	stageSaving                  // the Archiving state is being persisted
	stageReady                   // the Archiving state is durable
	stageWriting                 // the dead-letter record is being written
)

// DeadLetter is a range of records to write to the dead-letter topic.
type DeadLetter struct {
	Batch
	Rejected bool // rejected by a member, as opposed to reaching the delivery limit
}

// archive permanently stops delivery of r and schedules dead-letter records if they are enabled.
func (p *Partition) archive(r *run, rejected bool) {
	r.State = Archived
	if p.config.DeadLetters {
		r.State = Archiving
		r.deadLetter = deadLetterState{rejected: rejected}
	}
}

// markSaving records that r is included in the state write that is starting.
func (r *run) markSaving() {
	if r.State == Archiving && r.deadLetter.stage == stageDecided {
		r.deadLetter.stage = stageSaving
	}
}

// OnSaved records that the result of the last Save is durable.
func (p *Partition) OnSaved() {
	for i := range p.runs {
		if r := &p.runs[i]; r.deadLetter.stage == stageSaving {
			r.deadLetter.stage = stageReady
		}
	}
	p.normalize()
}

// OnSaveFailed records that the result of the last Save was definitely not written, so that the
// next Save includes it.
func (p *Partition) OnSaveFailed() {
	for i := range p.runs {
		if r := &p.runs[i]; r.deadLetter.stage == stageSaving {
			r.deadLetter.stage = stageDecided
		}
	}
	p.changed = true
}

// ResaveDeadLetters withholds the ready ranges from BeginDeadLetters until another Save is durable.
func (p *Partition) ResaveDeadLetters() {
	isReady := func(r *run) bool { return r.State == Archiving && r.deadLetter.stage == stageReady }
	p.updateRuns(p.start, p.end, isReady, func(r *run) {
		r.deadLetter.stage = stageDecided
		p.changed = true
	})
}

// BeginDeadLetters returns the ranges that are ready for the dead-letter topic, in order, and marks
// them in progress. They are returned again only after CompleteDeadLetters or a reload of the
// state.
func (p *Partition) BeginDeadLetters() (all []DeadLetter) {
	for i := range p.runs {
		if r := &p.runs[i]; r.State == Archiving && r.deadLetter.stage == stageReady {
			r.deadLetter.stage = stageWriting
			all = append(all, DeadLetter{Batch: r.Batch, Rejected: r.deadLetter.rejected})
		}
	}
	return all
}

// CompleteDeadLetters archives the in-progress ranges below upto, which were written or dropped.
// The remainder becomes ready for a retry.
func (p *Partition) CompleteDeadLetters(upto int64) {
	isWriting := func(r *run) bool { return r.State == Archiving && r.deadLetter.stage == stageWriting }
	p.updateRuns(p.start, upto-1, isWriting, func(r *run) {
		r.State = Archived
		r.deadLetter = deadLetterState{}
		p.changed = true
	})
	p.updateRuns(upto, p.end, isWriting, func(r *run) { r.deadLetter.stage = stageReady })
}

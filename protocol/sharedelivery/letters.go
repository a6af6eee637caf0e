package sharedelivery

// letter is how far the dead letter of a record is that is Archiving.
type letter struct {
	step     step
	rejected bool // by a member, else delivered too often
}

// step is one on the way of a letter. It is written only after the decision to write it is durable:
// else the next leader could deliver the record again.
type step int8

const (
	decided step = iota
	saving       // the decision is in the write that is under way
	owed         // the decision is durable
	posted       // the letter is being written
)

// Letter says of which records dead letters are to be written, and why.
type Letter struct {
	Batch
	Rejected bool // by a member, else delivered too often
}

// giveUp has a record never delivered again.
func (p *Partition) giveUp(r *run, rejected bool) {
	if r.State = Archived; p.config.Letters {
		r.State, r.letter = Archiving, letter{rejected: rejected}
	}
}

// save notes that a run is in the write that begins.
func (r *run) save() {
	if r.State == Archiving && r.letter.step == decided {
		r.letter.step = saving
	}
}

// Kept tells that what Save returned last is durable.
func (p *Partition) Kept() {
	for i := range p.runs {
		if r := &p.runs[i]; r.letter.step == saving {
			r.letter.step = owed
		}
	}
	p.settle()
}

// Unkept tells that what Save returned last is not written, and never will be: it is to be saved
// again.
func (p *Partition) Unkept() {
	for i := range p.runs {
		if r := &p.runs[i]; r.letter.step == saving {
			r.letter.step = decided
		}
	}
	p.changed = true
}

// Post returns the letters that are to be written now, in order. They are given out again only by
// who reads the state anew, or after Posted.
func (p *Partition) Post() (all []Letter) {
	for i := range p.runs {
		if r := &p.runs[i]; r.State == Archiving && r.letter.step == owed {
			r.letter.step = posted
			all = append(all, Letter{r.Batch, r.letter.rejected})
		}
	}
	return all
}

// Posted tells that the letters below an offset are written, or given up, and those from there on
// are to be given out again.
func (p *Partition) Posted(upto int64) {
	here := func(r *run) bool { return r.State == Archiving && r.letter.step == posted }
	p.each(p.start, upto-1, here, func(r *run) {
		r.State, r.letter, p.changed = Archived, letter{}, true
	})
	p.each(upto, p.end, here, func(r *run) { r.letter.step = owed })
}

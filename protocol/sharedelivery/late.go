package sharedelivery

import "math"

// Time is when a record is to be delivered, in ms since 1970.
type Time struct{ Offset, At int64 }

// times say of records that nobody had when they are to be delivered.
type times struct {
	// read tells that the log was looked at: what does not wait can be delivered.
	read bool
	// due is when those are that wait. If the log is still to be looked at, they are put off: some of
	// the run are due then or later, and all that are not are done with. 0 of a run that is new.
	due  int64
	over int64 // how many of a run that is put off are done with
}

// clock is what a partition knows of the time of day.
type clock struct {
	ahead int64 // of the partition's clock
	past  int64 // no record was delivered that was due later, from an offset on
	exact int64 // that offset
}

const (
	// soonMS is how long before its time a record is a run of its own, so that the log need not be
	// looked at for each. It is less if there are many.
	soonMS = 10 * 60 * 1000
	// mostSoon is how many such runs there are.
	mostSoon = 2_500
	// mostPutOff is about how many runs there are of those that are put off, once all that is
	// between them is done with.
	mostPutOff = 1 << 10
	// mostLate bounds all runs that wait for their time, whatever clocks do.
	mostLate = 20_000
	// slackMS is by how much two clocks may differ before that is noticed.
	slackMS = 2
	// never is the last time that there is.
	never = math.MaxInt64 / 2
)

// Clock tells by how much the time of day is ahead of the partition's clock: somebody may set it.
func (p *Partition) Clock(ahead int64) {
	if d := ahead - p.ahead; -slackMS < d && d < slackMS {
		return
	}
	p.ahead = ahead
	for i := range p.runs {
		if r := &p.runs[i]; r.due > 0 && r.until > 0 {
			r.until = p.when(r.due)
		}
	}
}

// when is a time of day by the partition's clock.
func (p *Partition) when(at int64) int64 { return max(at-p.ahead+slackMS, 1) }

// Configure has other bounds count from now on. Who does not ask when records are to be delivered
// gets all that wait.
func (p *Partition) Configure(c Config) {
	if !c.Timed || !p.config.Timed {
		p.exact = p.end
	}
	if c.Timed != p.config.Timed {
		for i := range p.runs {
			if r := &p.runs[i]; r.State == Available && r.Count == 0 {
				if r.until = 0; !r.putOff() {
					r.times = times{}
				}
			}
		}
	}
	p.config = c
}

// free reports whether a run may be delivered now.
func (p *Partition) free(r *run) bool { return r.State == Available && r.until == 0 && !p.unread(r) }

// unread reports whether the log says which records of a run may be delivered now.
func (p *Partition) unread(r *run) bool {
	return r.State == Available && r.Count == 0 && r.until == 0 && !r.read && (p.config.Timed || r.due > 0)
}

// putOff reports whether the log is to be looked at later.
func (r *run) putOff() bool { return r.due > 0 && !r.read }

// arrive has records delivered whose time has come, or the pause after the last delivery is over.
func (p *Partition) arrive(r *run) {
	p.past = max(p.past, r.due)
	if r.until = 0; r.read {
		r.due = 0
	}
}

// Unread reports whether Read is to be told of some records between two offsets before they can be
// delivered.
func (p *Partition) Unread(first, last int64) bool {
	for at := p.at(first); at < len(p.runs) && p.runs[at].First <= last; at++ {
		if p.unread(&p.runs[at]) {
			return true
		}
	}
	return last >= p.end && p.config.Timed
}

// Read tells when the records are to be delivered from an offset on and before another: all have
// their times, in order, and the others can be delivered at once. That is not written: whoever
// leads next finds it in the log.
func (p *Partition) Read(now, first, upto int64, all []Time) {
	p.reach(upto - 1)
	l := look{Partition: p, now: now, wall: math.MaxInt64, room: mostSoon}
	if p.config.Timed {
		l.wall = max(now+p.ahead-slackMS, 0)
		p.past = max(p.past, l.wall)
	}
	for i := range p.runs {
		if r := &p.runs[i]; r.read && r.due > 0 {
			l.room--
		}
	}
	at := p.at(first)
	l.runs = append(make([]run, 0, len(p.runs)+2*len(all)+2), p.runs[:at]...)
	for _, r := range p.runs[at:] {
		if r.First >= upto || !p.unread(&r) {
			l.runs = append(l.runs, r)
			continue
		}
		from := max(first, r.First)
		for len(all) > 0 && all[0].Offset < from {
			all = all[1:]
		}
		all = l.through(r, from, min(upto-1, r.Last), all)
	}
	p.runs = l.runs
	p.settle()
}

// look is one at the log.
type look struct {
	*Partition
	now, wall int64
	room      int64 // for records that are due soon
	runs      []run
}

// through divides a run by what the log says of its offsets from one to another, and returns the
// times that are of others.
func (l *look) through(r run, first, last int64, all []Time) []Time {
	if r.First < first {
		before := r.part(r.First, first-1)
		r.over -= before.over
		l.runs = append(l.runs, before)
	}
	for first <= last {
		upto, at := last, int64(0)
		switch {
		case len(all) == 0 || all[0].Offset > last:
		case all[0].Offset > first:
			upto = all[0].Offset - 1
		default:
			upto, at, all = first, all[0].At, all[1:]
		}
		piece := l.piece(&r, at)
		if piece.First, piece.Last = first, upto; piece.State.done() {
			r.over -= upto - first + 1
		}
		l.runs, first = append(l.runs, piece), upto+1
	}
	if last < r.Last {
		r.First, r.over = last+1, min(max(r.over, 0), r.Last-last)
		l.runs = append(l.runs, r)
	}
	return all
}

// piece is what becomes of records in a run that are to be delivered at a time.
func (l *look) piece(of *run, at int64) run {
	r := run{Batch: Batch{State: Available}}
	at = min(at, never)
	switch ms := at - l.wall; {
	case at < of.due:
		r.State = Archived
	case ms <= 0:
		r.read = true
	case l.room > 0 && ms <= soonMS*l.room/mostSoon:
		l.room--
		r.times, r.until = times{read: true, due: at}, l.when(at)
	default:
		r.times, r.until = times{due: at}, l.when(at)
	}
	return r
}

// Unreadable has records delivered whatever the log says of them: it cannot be read.
func (p *Partition) Unreadable(first, last int64) {
	p.reach(last)
	p.each(first, last, p.unread, func(r *run) { r.times = times{read: true} })
}

// putOffWith has a run and the next be one that is put off, if both are or the one is done with. So
// few are left, each of some offsets only: all of them are looked at when the first is due.
func (p *Partition) putOffWith(r, next *run) bool {
	if !(r.putOff() || r.State.done()) || !(next.putOff() || next.State.done()) || r.First < p.exact {
		return false
	}
	width := int64(mostPutOff)
	for (p.end-p.start)/width >= mostPutOff {
		width *= 2
	}
	due, until := earlier(r.due, next.due), earlier(r.until, next.until)
	if r.First/width != next.Last/width || due <= p.past {
		return false
	}
	over := r.finished() + next.finished()
	*r = run{Batch: Batch{First: r.First, Last: next.Last}, until: until, times: times{due: due, over: over}}
	return true
}

// earlier returns the earlier of two times, of which 0 is none.
func earlier(a, b int64) int64 {
	if a == 0 || b > 0 && b < a {
		return b
	}
	return a
}

// finished is how many records of a run are done with.
func (r *run) finished() int64 {
	if r.State.done() {
		return r.Last - r.First + 1
	}
	return r.over
}

// part returns a part of a run. Nobody knows where in it those are that are done with.
func (r run) part(first, last int64) run {
	if r.over > 0 {
		r.over = int64(float64(r.over) * float64(last-first+1) / float64(r.Last-r.First+1))
	}
	r.First, r.Last = first, last
	return r
}

// crowded reports whether so many runs wait for their time that no more can be read.
func (p *Partition) crowded() bool {
	n := 0
	for i := range p.runs {
		if r := &p.runs[i]; r.due > 0 && r.First >= p.exact {
			n++
		}
	}
	return n >= mostLate
}

// Later is what is durable of records that are to be delivered later.
type Later struct {
	Past   int64    `json:"Past"`
	Exact  int64    `json:"Exact"` // no record from Exact on was delivered that was due after Past
	PutOff []PutOff `json:"PutOff"`
}

// PutOff is a batch of which only those records are left that are due at a time or later. The log
// says which.
type PutOff struct {
	First int64 `json:"First"`
	Last  int64 `json:"Last"`
	Due   int64 `json:"Due"`
	Done  int64 `json:"Done"`
}

// later is what is written of runs that are.
func (p *Partition) later(all []run) *Later {
	l := &Later{Past: p.past, Exact: p.exact}
	if !p.config.Timed {
		l.Exact = p.end
	}
	for i := range all {
		if r := &all[i]; r.due > 0 {
			l.PutOff = append(l.PutOff, PutOff{r.First, r.Last, r.due, r.over})
		}
	}
	if !p.config.Timed && len(l.PutOff) == 0 {
		return nil
	}
	return l
}

// load takes what was written. Of a group that had records before their time nothing is known.
func (p *Partition) load(l *Later) {
	if p.exact = p.end; l == nil {
		return
	}
	if p.past = l.Past; p.config.Timed {
		p.exact = l.Exact
	}
	all := l.PutOff
	for i := range p.runs {
		r := &p.runs[i]
		for len(all) > 0 && all[0].First < r.First {
			all = all[1:]
		}
		if len(all) == 0 || all[0].First != r.First || all[0].Last != r.Last || r.State != Available || r.Count > 0 {
			continue
		}
		if r.times = (times{due: all[0].Due, over: all[0].Done}); p.config.Timed {
			r.until = p.when(r.due)
		}
	}
}

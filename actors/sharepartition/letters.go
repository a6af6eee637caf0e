package sharepartition

import (
	"slices"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/replica/logreader"
	"github.com/troupe-mq/troupe/actors/sharepartition/deadletter"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/sharedelivery"
)

// posted tells up to which offset there is nothing left to do of the dead letters that a core had
// written.
type posted struct {
	core    *sharedelivery.Partition
	letters []sharedelivery.DeadLetter
	upto    int64
	lost    error // nil if those were written
}

// post has the dead letters written that are owed, one order at a time.
func (p *actor) post() {
	if p.deadLettersInFlight || !p.ready() {
		return
	}
	owed := p.core.BeginDeadLetters()
	if m := p.before; m != nil && len(owed) > 0 {
		p.core.CompleteDeadLetters(m.covers(owed))
		owed = p.core.BeginDeadLetters()
	}
	if p.before = nil; len(owed) == 0 {
		return
	}
	p.deadLettersInFlight = true
	ref, epoch := p.place.Replica, p.epoch
	p.host.order(p, p.core, deadletter.Order{
		Key: p.place.Key, To: p.group.Dead, Letters: owed, Read: func(offset int64) (batch.Batch, error) { return batchAt(ref, offset) },
		Leads: func() bool { v := ref.View(); return v.Role == replica.Leader && v.Epoch == epoch },
	})
}

// order has dead letters written, and tells who ordered them. If some of the same place are being
// written, for an actor that its last member has left, it tells of those in place of it: else each
// who comes and goes while their topic is away would have another letter written.
func (h *Host) order(by *actor, core *sharedelivery.Partition, o deadletter.Order) {
	h.mu.Lock()
	waiting, busy := h.ordered[o.Key]
	h.ordered[o.Key] = append(waiting, by)
	h.mu.Unlock()
	if busy {
		return
	}
	var lost error
	o.Lost = func(err error) { lost = err }
	h.options.Letters(o, func(upto int64) {
		h.mu.Lock()
		all := h.ordered[o.Key]
		delete(h.ordered, o.Key)
		h.mu.Unlock()
		for _, p := range all {
			p.send(&posted{core, o.Letters, upto, lost})
		}
	})
}

// posted takes what became of letters. If the state was read anew since, it says of them that they
// are still to be written.
func (p *actor) posted(m *posted) {
	if p.deadLettersInFlight = false; m.core == p.core {
		p.core.CompleteDeadLetters(m.upto)
		p.traces.posted(m)
		return
	}
	if p.before = m; p.loaded() {
		p.core.CompleteDeadLetters(0) // nothing of its own was written: it waited
	}
}

// covers returns the offset up to which letters that are owed were written.
func (m *posted) covers(owed []sharedelivery.DeadLetter) int64 {
	for _, l := range owed {
		for offset := l.First; offset <= l.Last; {
			i := slices.IndexFunc(m.letters, func(w sharedelivery.DeadLetter) bool { return w.First <= offset && offset <= w.Last })
			if i < 0 || offset >= m.upto {
				return offset
			}
			offset = min(m.letters[i].Last+1, m.upto)
		}
	}
	return owed[len(owed)-1].Last + 1
}

// batchAt returns the batch that has an offset, or the one behind it; nil if there is none.
func batchAt(ref *replica.Ref, offset int64) (batch.Batch, error) {
	v := ref.View()
	chunks, err := v.Read(offset, logreader.Limits{MaxBytes: 1, MinOne: true, Upto: v.HighWatermark})
	if err != nil || len(chunks) == 0 {
		return nil, err
	}
	b, _, _ := batch.Next(chunks[0])
	return b, nil
}

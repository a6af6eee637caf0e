package clients

import (
	"time"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/e2e/sim/world"
)

// Wandered implements Above: it notes by how much a node's clock is wrong.
func (w *Load) Wandered(by time.Duration) { w.strayed = max(w.strayed, by, -by) }

// aging notes when a record was sent that will be deleted by age.
func (w *Load) aging(p Partition, offset int64, sent time.Time) {
	if w.retention(p.Topic) == 0 {
		return
	}
	if w.sent[p] == nil {
		w.sent[p] = make(map[int64]time.Time)
	}
	w.sent[p][offset] = sent
}

func (w *Load) retention(topic string) time.Duration {
	for _, t := range w.plans {
		if t.Name == topic {
			return t.Retention
		}
	}
	return 0
}

// Aged implements Above: it holds the records that a leader has just deleted against their ages:
// none is younger than it may be, as far as nodes know the time.
func (w *Load) Aged(p *world.Process, v *replica.View, from int64) {
	if p.Node == nil {
		return
	}
	part := p.Node.Image().RaftGroup(v.RaftGroup)
	if part == nil {
		return
	}
	at, kept := Partition{part.Topic, part.Index}, w.retention(part.Topic)
	for offset := from; offset < v.LogStart && kept > 0; offset++ {
		sent, known := w.sent[at][offset]
		if age := w.Now.Time().Sub(sent); known && age < kept-w.strayed {
			w.Violate(world.Kept, "%s-%d starts at %d on %s: the record at offset %d is deleted at the age of %s, retention.ms is %s, clocks were wrong by up to %s", at.Topic, at.Number,
				v.LogStart, p.Name(), offset, age, kept, w.strayed)
			return
		}
		delete(w.sent[at], offset)
	}
}

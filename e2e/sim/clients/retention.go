package clients

import (
	"time"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/e2e/sim/world"
)

// OnClockSkew implements world.Observer by tracking the maximum absolute skew.
func (w *Load) OnClockSkew(skew time.Duration) { w.maxClockSkew = max(w.maxClockSkew, skew, -skew) }

// recordSendTime records a record's send time if its topic has time-based retention.
func (w *Load) recordSendTime(p Partition, offset int64, sent time.Time) {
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

// OnLogTrimmed implements world.Observer. It verifies that the deleted records exceeded the
// retention time, allowing for clock skew.
func (w *Load) OnLogTrimmed(p *world.Process, v *replica.View, from int64) {
	if p.Node == nil {
		return
	}
	part := p.Node.Image().RaftGroup(v.RaftGroup)
	if part == nil {
		return
	}
	at, retention := Partition{part.Topic, part.Index}, w.retention(part.Topic)
	for offset := from; offset < v.LogStart && retention > 0; offset++ {
		sent, known := w.sent[at][offset]
		if age := w.Now.Time().Sub(sent); known && age < retention-w.maxClockSkew {
			w.ReportViolation(world.NoDataLoss,
				"%s-%d starts at %d on %s: offset %d was deleted at age %s, but retention.ms is %s "+
					"and maximum clock skew is %s", at.Topic, at.Number,
				v.LogStart, p.Name(), offset, age, retention, w.maxClockSkew)
			return
		}
		delete(w.sent[at], offset)
	}
}

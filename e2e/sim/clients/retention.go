package clients

import (
	"time"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/e2e/sim/world"
)

// OnClockSkew implements world.Observer by tracking the maximum absolute skew.
func (ld *Load) OnClockSkew(skew time.Duration) { ld.maxClockSkew = max(ld.maxClockSkew, skew, -skew) }

// recordSendTime records a record's send time if its topic has time-based retention.
func (ld *Load) recordSendTime(p Partition, offset int64, sent time.Time) {
	if ld.retention(p.Topic) == 0 {
		return
	}
	if ld.sent[p] == nil {
		ld.sent[p] = make(map[int64]time.Time)
	}
	ld.sent[p][offset] = sent
}

func (ld *Load) retention(topic string) time.Duration {
	for _, t := range ld.plans {
		if t.Name == topic {
			return t.Retention
		}
	}
	return 0
}

// OnLogTrimmed implements world.Observer. It verifies that the deleted records exceeded the
// retention time, allowing for clock skew.
func (ld *Load) OnLogTrimmed(p *world.Process, v *replica.View, from int64) {
	if p.Node == nil {
		return
	}
	part := p.Node.Image().RaftGroup(v.RaftGroup)
	if part == nil {
		return
	}

	at := Partition{Topic: part.Topic, Number: part.Index}
	retention := ld.retention(part.Topic)
	for offset := from; offset < v.LogStart && retention > 0; offset++ {
		sent, known := ld.sent[at][offset]
		if age := ld.Now.Time().Sub(sent); known && age < retention-ld.maxClockSkew {
			ld.ReportViolation(world.NoDataLoss,
				"%s-%d starts at %d on %s: offset %d was deleted at age %s, but retention.ms is %s "+
					"and maximum clock skew is %s", at.Topic, at.Number,
				v.LogStart, p.Name(), offset, age, retention, ld.maxClockSkew)
			return
		}
		delete(ld.sent[at], offset)
	}
}

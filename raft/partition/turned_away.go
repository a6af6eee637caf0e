package partition

import (
	"cmp"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
)

// TurnedAway is the first batch of a producer that is not known, which was refused for now: its
// client sends it again. What it had sent behind it may come before that, when there is room
// again. A producer that is not known may begin anywhere, but not there: the log would have its
// records in another order, and the first ones never.
type TurnedAway struct {
	id    int64
	epoch int16
	first int32 // sequence number
	since int64 // by which time it had come, ms since the epoch; 0 is not known yet
}

// mostTurnedAway bounds them: any client can name any number of producers. The latest count.
const mostTurnedAway = 128

// FirstOf returns what is to be known of a request that is refused for now; false if its producer
// numbers nothing.
func FirstOf(batches []byte) (t TurnedAway, ok bool) {
	b, _, ok := batch.Next(batches)
	if !ok || b.ProducerID() < 0 || b.BaseSequence() < 0 {
		return t, false
	}
	return TurnedAway{id: b.ProducerID(), epoch: b.ProducerEpoch(), first: b.BaseSequence()}, true
}

// TurnAway tells that a request is refused for now, whatever is in it.
func (p *Partition) TurnAway(batches []byte) {
	if t, ok := FirstOf(batches); ok {
		p.Expect(t)
	}
}

// Expect tells that a batch was refused for now.
func (p *Partition) Expect(t TurnedAway) {
	if p.producer(t.id) != nil {
		return // its next sequence number is known
	}
	if f, ok := p.expired[t.id]; ok && f.epoch == t.epoch && f.containsSequence(t.first) {
		return // it is in the log already and not taken again, which would end the wait for it
	}
	if at := p.turnedAt(t.id); at >= 0 {
		if before := p.rejected[at]; before.epoch == t.epoch && before.first < t.first {
			return
		}
		p.rejected = slices.Delete(p.rejected, at, at+1)
	}
	if len(p.rejected) >= mostTurnedAway {
		p.rejected = slices.Delete(p.rejected, 0, 1)
	}
	p.rejected = append(p.rejected, t)
}

func (p *Partition) turnedAt(id int64) int {
	return slices.IndexFunc(p.rejected, func(t TurnedAway) bool { return t.id == id })
}

// taken tells that a batch of a producer is taken, here or by another leader.
func (p *Partition) taken(id int64) {
	if at := p.turnedAt(id); at >= 0 {
		p.rejected = slices.Delete(p.rejected, at, at+1)
	}
}

// ForgetTurnedAway forgets the batches that have not come again for longer than clients repeat
// one. Their producers gave them up, or were told by another leader that they are in the log: what
// comes next would be refused for ever. To be called once in a while on the leader; its time may
// be its own, for no state that replicas have of a log depends on these batches.
func (p *Partition) ForgetTurnedAway(now int64) {
	p.rejected = slices.DeleteFunc(p.rejected, func(t TurnedAway) bool { return t.since > 0 && now-t.since > minProducerExpirationMS })
	for at := range p.rejected {
		if t := &p.rejected[at]; t.since == 0 {
			t.since = now
		}
	}
}

// lost turns away what was staged and is not in the log, in the order in which it came.
func (p *Partition) lost(was map[int64]stagedProducer) {
	for _, id := range slices.SortedFunc(maps.Keys(was), func(a, b int64) int { return cmp.Compare(was[a].next, was[b].next) }) {
		if known := was[id].producer; known.hasSequences() {
			p.Expect(TurnedAway{id: id, epoch: known.epoch, first: known.recent[0].first})
		}
	}
}

// overtakes tells why a batch of a producer that is not known may not be its first, nil if it
// may.
func (p *Partition) overtakes(b batch.Batch) *protocol.Error {
	at := p.turnedAt(b.ProducerID())
	if at < 0 || p.rejected[at].epoch != b.ProducerEpoch() || b.BaseSequence() <= p.rejected[at].first {
		return nil
	}
	return protocol.Errorf(kerr.OutOfOrderSequenceNumber, "producer %d sent sequence %d, and %d is to be sent again", b.ProducerID(), b.BaseSequence(), p.rejected[at].first)
}

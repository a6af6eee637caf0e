package offsets

import (
	"maps"
	"slices"

	"github.com/troupe-mq/troupe/protocol/coordination"
)

// transactions are the producers that commit offsets in transactions, and what is about to. All but
// admitted is changed by pendingChange.Apply and markerChange.Apply alone.
type transactions struct {
	producers map[int64]*producer
	written   int64 // offsets that the log has, or had: the next one's place
	// admitted are those who ask whether they may write in a transaction, by producer.
	admitted map[int64][]*Admission
}

// producer is one that commits offsets in transactions. There is one for as long as it may be heard
// of again: what is late is told by the epochs.
type producer struct {
	epoch int16
	// epoch of the transaction coordinator that ended its last transaction here, -1 if none did
	coordinator int32
	groups      map[string]struct{} // that its open transaction has offsets for; nil if none is open
	idle        int64               // since when nothing is open, as retention saw it; 0 if it did not
}

// pending are offsets of one partition of a topic that open transactions commit, by producer.
type pending map[int64]offset

// producerOverhead is what a producer takes in memory, about.
const producerOverhead = 160

// place is that of the next offset in the log.
func (t *transactions) place() int64 {
	t.written++
	return t.written
}

// producer returns one that is remembered from now on.
func (c *Groups) producer(id int64) *producer {
	p := c.producers[id]
	if p == nil {
		if c.producers == nil {
			c.producers = make(map[int64]*producer)
		}
		p = &producer{coordinator: -1}
		c.producers[id] = p
		c.memory.Charge(producerOverhead)
	}
	return p
}

// opened returns a producer with an open transaction of the epoch.
func (c *Groups) opened(by coordination.Producer) *producer {
	p := c.producer(by.ID)
	if p.groups == nil {
		p.groups = make(map[string]struct{})
	}
	p.epoch, p.idle = by.Epoch, 0
	return p
}

// forgetProducers lets go of those that have ended their transactions long ago, and of all that
// have none open if they are too many: where nobody is known the coordinator of the transaction is
// asked.
func (c *Groups) forgetProducers(now int64) {
	crowded := len(c.producers) > mostProducers
	for id, p := range c.producers {
		switch {
		case p.groups != nil:
		case crowded || p.idle > 0 && now-p.idle >= producerRetentionMS:
			delete(c.producers, id)
			c.memory.Charge(-producerOverhead)
		case p.idle == 0 || p.idle > now:
			p.idle = now
		}
	}
}

// mostProducers is how many are remembered that have nothing open.
const mostProducers = 10_000

// producerRetentionMS is for how long Kafka remembers producers, if not told otherwise.
const producerRetentionMS = 24 * 3600 * 1000

// unstable reports whether an open transaction is about to commit an offset.
func (g *Group) unstable(k offsetKey) bool { return len(g.transactional[k]) > 0 }

// everyKey returns all that the group has offsets of, or is about to have, in order.
func (g *Group) everyKey() []offsetKey {
	if len(g.transactional) == 0 {
		return g.offsetKeys(everyOffset)
	}
	keys := maps.Clone(g.offsets)
	for k := range g.transactional {
		keys[k] = offset{}
	}
	return (&Group{offsets: keys}).offsetKeys(everyOffset)
}

// pend takes an offset that counts once its producer's transaction is committed.
func (g *Group) pend(k offsetKey, by int64, o offset) {
	g.unpend(k, by)
	if g.transactional == nil {
		g.transactional = make(map[offsetKey]pending)
	}
	if g.transactional[k] == nil {
		g.transactional[k] = make(pending)
	}
	g.transactional[k][by] = o
	g.Charge(pendingOffsetBytes(k, o))
}

// unpend takes a producer's pending offset away, if there is one.
func (g *Group) unpend(k offsetKey, by int64) (o offset, ok bool) {
	if o, ok = g.transactional[k][by]; !ok {
		return o, false
	}
	g.Charge(-pendingOffsetBytes(k, o))
	if delete(g.transactional[k], by); len(g.transactional[k]) == 0 {
		delete(g.transactional, k)
	}
	return o, true
}

// growsPending is how much more memory a group takes with an offset that pends. What is committed
// stays beside it, and what other producers are about to commit. g may be nil.
func (g *Group) growsPending(by int64, k offsetKey, o offset) int64 {
	if g != nil {
		if before, ok := g.transactional[k][by]; ok {
			return pendingOffsetBytes(k, o) - pendingOffsetBytes(k, before)
		}
	}
	return pendingOffsetBytes(k, o)
}

// forgetPending takes away what transactions commit for a partition.
func (g *Group) forgetPending(k offsetKey) {
	for by := range g.transactional[k] {
		g.unpend(k, by)
	}
}

// pendingOffsetBytes is what a pending offset takes in memory: it may be the only one in its map.
func pendingOffsetBytes(k offsetKey, o offset) int64 { return offsetBytes(k, o) + offsetOverhead }

// pendingChange is what the record of an offset says that a transaction commits.
type pendingChange struct {
	*offsetChange
	by coordination.Producer
}

// Apply implements coordination.Change. Nobody writes deletions in transactions.
func (p *pendingChange) Apply() {
	producer := p.in.opened(p.by)
	p.offset.nth = p.in.place()
	if p.deleted {
		return
	}
	producer.groups[p.group] = struct{}{}
	p.in.Changed(p.group, false, func(g *Group) { g.pend(p.key, p.by.ID, p.offset) })
}

// end ends a producer's transaction in a group.
func (g *Group) end(by int64, commit bool) {
	for k := range g.transactional {
		o, ok := g.unpend(k, by)
		if !ok || !commit {
			continue
		}
		if stands, has := g.offsets[k]; !has || stands.nth < o.nth {
			g.replace(k, o)
		}
	}
}

// touched returns the groups that a producer's open transaction has offsets for, in order.
func (p *producer) touched() []string { return slices.Sorted(maps.Keys(p.groups)) }

package offsets

import (
	"crypto/sha256"
	"maps"
	"slices"

	"github.com/troupe-mq/troupe/protocol/coordination"
)

// transactions tracks the producers that commit offsets transactionally. Records update it through
// pendingChange.Apply and markerChange.Apply; guards is volatile.
type transactions struct {
	producers    map[int64]*producerState
	lastSequence int64 // sequence of the last applied offset record
	// guards holds the in-flight TxnOffsetCommit verifications by producer ID.
	guards map[int64][]*VerificationGuard
}

// producerState tracks a transactional producer. It outlives each transaction so that delayed
// requests can be fenced by epoch.
type producerState struct {
	epoch int16
	// coordinatorEpoch is the coordinator epoch of the last marker, or -1.
	coordinatorEpoch int32
	groups           map[string]struct{} // groups in the open transaction; nil without a transaction
	idleSince        int64               // time at which retention first saw no open transaction, or 0
	// verifiedID is the hash of the transactional ID that the transaction coordinator confirmed for
	// this producer. It is not persisted, so a new group coordinator verifies the producer again.
	verifiedID [sha256.Size]byte
}

// offsetsByProducer holds the pending offsets of one topic partition by producer ID.
type offsetsByProducer map[int64]committedOffset

// producerOverhead is the estimated memory usage of a producerState in bytes.
const producerOverhead = 160

// nextSequence allocates the sequence number of the next offset record.
func (t *transactions) nextSequence() int64 {
	t.lastSequence++
	return t.lastSequence
}

// getOrCreateProducer returns the state for producer id, creating it if necessary.
func (mgr *Manager) getOrCreateProducer(id int64) *producerState {
	p := mgr.producers[id]
	if p == nil {
		if mgr.producers == nil {
			mgr.producers = make(map[int64]*producerState)
		}
		p = &producerState{coordinatorEpoch: -1}
		mgr.producers[id] = p
		mgr.memory.Charge(producerAccountKey(id), producerOverhead)
	}
	return p
}

// openTransaction marks the producer's transaction as open at its epoch and returns its state.
func (mgr *Manager) openTransaction(producer coordination.Producer) *producerState {
	p := mgr.getOrCreateProducer(producer.ID)
	if p.groups == nil {
		p.groups = make(map[string]struct{})
	}
	p.epoch = producer.Epoch
	p.idleSince = 0
	return p
}

// expireProducers removes producers idle for producerRetentionMS, or for minProducerRetentionMS if
// maxProducers is exceeded. An unknown producer's commits are verified with the transaction
// coordinator, but a previous coordinator's delayed marker is no longer fenced.
func (mgr *Manager) expireProducers(now int64) {
	retention := int64(producerRetentionMS)
	if len(mgr.producers) > maxProducers {
		retention = minProducerRetentionMS
	}

	for id, p := range mgr.producers {
		idleTooLong := p.idleSince > 0 && now-p.idleSince >= retention
		switch {
		case p.groups != nil:
			// A producer with an open transaction never expires.
		case idleTooLong:
			delete(mgr.producers, id)
			mgr.memory.Charge(producerAccountKey(id), -producerOverhead)
		case p.idleSince == 0 || p.idleSince > now:
			p.idleSince = now
		}
	}
}

// maxProducers is the producer count above which idle producers are evicted.
const maxProducers = 10_000

// minProducerRetentionMS protects a producer between two of its transactions, when a delayed marker
// could end the second. Until then, the memory budget limits the producers by rejecting new ones.
const minProducerRetentionMS = 300_000

// producerRetentionMS matches Kafka's default producer ID expiration.
const producerRetentionMS = 24 * 3600 * 1000

// hasPendingOffset reports whether an open transaction has an offset for k.
func (g *Group) hasPendingOffset(k offsetKey) bool { return len(g.pendingOffsets[k]) > 0 }

// allOffsetKeys returns the sorted keys of all committed and pending offsets.
func (g *Group) allOffsetKeys() []offsetKey {
	if len(g.pendingOffsets) == 0 {
		return g.offsetKeys(everyOffset)
	}

	keys := maps.Clone(g.offsets)
	for k := range g.pendingOffsets {
		keys.set(k, committedOffset{})
	}
	return (&Group{offsets: keys}).offsetKeys(everyOffset)
}

// addPendingOffset stores an offset that takes effect when the producer's transaction commits.
func (g *Group) addPendingOffset(k offsetKey, producerID int64, o committedOffset) {
	g.removePendingOffset(k, producerID)

	if g.pendingOffsets == nil {
		g.pendingOffsets = make(map[offsetKey]offsetsByProducer)
	}
	if g.pendingOffsets[k] == nil {
		g.pendingOffsets[k] = make(offsetsByProducer)
	}

	g.pendingOffsets[k][producerID] = o
	g.Charge(pendingOffsetBytes(k, o))
}

// removePendingOffset removes and returns the producer's pending offset for k, if any.
func (g *Group) removePendingOffset(k offsetKey, producerID int64) (o committedOffset, ok bool) {
	o, ok = g.pendingOffsets[k][producerID]
	if !ok {
		return o, false
	}

	g.Charge(-pendingOffsetBytes(k, o))
	delete(g.pendingOffsets[k], producerID)
	if len(g.pendingOffsets[k]) == 0 {
		delete(g.pendingOffsets, k)
	}
	return o, true
}

// pendingMemoryDelta returns the additional bytes needed to store o, which replaces only the same
// producer's pending offset. g may be nil.
func (g *Group) pendingMemoryDelta(producerID int64, k offsetKey, o committedOffset) int64 {
	if g != nil {
		if before, ok := g.pendingOffsets[k][producerID]; ok {
			return pendingOffsetBytes(k, o) - pendingOffsetBytes(k, before)
		}
	}
	return pendingOffsetBytes(k, o)
}

// clearPendingOffsets removes the pending offsets of all producers for k.
func (g *Group) clearPendingOffsets(k offsetKey) {
	for producerID := range g.pendingOffsets[k] {
		g.removePendingOffset(k, producerID)
	}
}

// pendingOffsetBytes estimates the memory usage of a pending offset, assuming that it needs its own
// map.
func pendingOffsetBytes(k offsetKey, o committedOffset) int64 {
	return int64(len(k.topic)+len(o.metadata)) + pendingOffsetOverhead
}

// pendingChange is a decoded transactional offset record.
type pendingChange struct {
	*offsetChange
	producer coordination.Producer
}

// Apply implements coordination.Change. Transactional tombstones are never written and are ignored.
func (p *pendingChange) Apply() {
	producer := p.manager.openTransaction(p.producer)
	p.offset.sequence = p.manager.nextSequence()
	if p.deleted {
		return
	}

	producer.groups[p.group] = struct{}{}
	p.manager.ApplyChange(p.group, false, func(g *Group) { g.addPendingOffset(p.key, p.producer.ID, p.offset) })
}

// completeTransaction commits or discards the producer's pending offsets in g.
func (g *Group) completeTransaction(producerID int64, commit bool) {
	for k := range g.pendingOffsets {
		o, ok := g.removePendingOffset(k, producerID)
		if !ok || !commit {
			continue
		}
		if current, has := g.offsets.get(k); !has || current.sequence < o.sequence {
			g.setOffset(k, o)
		}
	}
}

// sortedGroupIDs returns the groups with offsets in the producer's open transaction.
func (p *producerState) sortedGroupIDs() []string { return slices.Sorted(maps.Keys(p.groups)) }

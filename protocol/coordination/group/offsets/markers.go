package offsets

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/coordination"
)

// HasOpenTransaction reports whether producer has an open transaction in this partition.
func (mgr *Manager) HasOpenTransaction(producer int64) bool {
	p := mgr.producers[producer]
	return p != nil && p.groups != nil
}

// EndTransaction applies a marker, committing or discarding the producer's pending offsets, and
// calls done after the commit or on error. A marker without an open transaction succeeds, because
// the transaction coordinator retries markers. A V2 marker must have a higher epoch than its
// transaction, so a delayed marker cannot end the next transaction.
func (mgr *Manager) EndTransaction(m batch.Marker, version int8, done func(*kerr.Error)) {
	if err := mgr.endTransaction(m, version); err != nil {
		done(err)
		return
	}
	mgr.AfterCommit(markersKey, done)
}

func (mgr *Manager) endTransaction(m batch.Marker, version int8) *kerr.Error {
	p := mgr.producers[m.ProducerID]
	open := mgr.HasOpenTransaction(m.ProducerID)
	m = m.ResolveCoordinatorEpoch(p.lastCoordinatorEpoch())
	switch {
	case p != nil && m.CoordinatorEpoch < p.coordinatorEpoch:
		return kerr.TransactionCoordinatorFenced
	case p != nil && m.ProducerEpoch < p.epoch:
		return kerr.InvalidProducerEpoch
	case open && version >= 2 && m.ProducerEpoch == p.epoch:
		return kerr.InvalidProducerEpoch
	}

	// Invalidate the guards even if no marker is written below. The transaction's first commit may
	// still be in verification, and must not open a transaction that has already ended.
	mgr.invalidateGuards(m, version)
	var groupIDs []string
	if open {
		groupIDs = p.sortedGroupIDs()
	} else if !mgr.needsFencingMarker(p, m, version) {
		return nil
	}

	producer := coordination.Producer{ID: m.ProducerID, Epoch: m.ProducerEpoch, Transactional: true, Control: true}
	if err := mgr.writer.WriteAsProducer(producer, markersKey, []coordination.Record{markerRecord(m)}); err != nil {
		return err
	}

	// The marker is written under markersKey but changes the offsets of these groups, so their
	// responses must also wait for it.
	mgr.AddAffectedKeys(groupIDs...)
	return nil
}

// lastCoordinatorEpoch returns the coordinator epoch of the producer's last marker, or -1. p may be
// nil.
func (p *producerState) lastCoordinatorEpoch() int32 {
	if p == nil {
		return -1
	}
	return p.coordinatorEpoch
}

// needsFencingMarker reports whether to write m although no transaction is open. In protocol V1,
// only the coordinator epoch prevents a previous coordinator's delayed marker from ending the next
// transaction. p may be nil.
func (mgr *Manager) needsFencingMarker(p *producerState, m batch.Marker, version int8) bool {
	switch {
	case version >= 2:
		return false
	case p == nil:
		return len(mgr.producers) < maxProducers && mgr.memory.AdmitGrowth(markersKey, producerOverhead)
	}
	return m.CoordinatorEpoch > p.coordinatorEpoch
}

// markersKey is the coordination key of marker writes. It is not a valid group ID.
const markersKey = ""

// markerChange is a decoded transaction marker.
type markerChange struct {
	manager *Manager
	batch.Marker
}

func markerRecord(m batch.Marker) coordination.Record {
	key, value := m.Record()
	return coordination.Record{Key: key, Value: value}
}

// decodeMarker decodes a transaction marker. It returns nil for other control records.
func (mgr *Manager) decodeMarker(producer coordination.Producer, r coordination.Record) (coordination.Change, error) {
	if m, ok := batch.ParseMarker(producer.ID, producer.Epoch, r.Key, r.Value); ok {
		return &markerChange{manager: mgr, Marker: m}, nil
	}
	return nil, nil
}

// Key implements coordination.Change.
func (m *markerChange) Key() string { return markersKey }

// Record implements coordination.Change.
func (m *markerChange) Record() coordination.Record { return markerRecord(m.Marker) }

// Apply implements coordination.Change.
func (m *markerChange) Apply() {
	p := m.manager.getOrCreateProducer(m.ProducerID)
	for _, id := range p.sortedGroupIDs() {
		m.manager.ApplyChange(id, true, func(g *Group) { g.completeTransaction(m.ProducerID, m.Commit) })
	}

	p.epoch = m.ProducerEpoch
	p.coordinatorEpoch = m.CoordinatorEpoch
	p.groups = nil
	p.idleSince = 0
}

package offsets

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/coordination"
)

// Open reports whether a producer has a transaction open in this partition.
func (c *Groups) Open(producer int64) bool {
	p := c.producers[producer]
	return p != nil && p.groups != nil
}

// EndTransaction ends a producer's transaction in this partition: its offsets count, or are gone.
// Where nothing is open nothing is ended, which is no error: the coordinator says so until it
// is heard, and may have been. From version 2 of transactions on a marker has the epoch after that
// of its transaction, so that one that comes late does not end the next. done is told once all of
// it is committed, or why not.
func (c *Groups) EndTransaction(m batch.Marker, version int8, done func(*kerr.Error)) {
	if err := c.endTransaction(m, version); err != nil {
		done(err)
		return
	}
	c.AfterCommit(markersKey, done)
}

func (c *Groups) endTransaction(m batch.Marker, version int8) *kerr.Error {
	p := c.producers[m.ProducerID]
	open := c.Open(m.ProducerID)
	m = m.After(p.lastCoordinator())
	switch {
	case p != nil && m.CoordinatorEpoch < p.coordinator:
		return kerr.TransactionCoordinatorFenced
	case p != nil && m.ProducerEpoch < p.epoch, open && version >= 2 && m.ProducerEpoch == p.epoch:
		return kerr.InvalidProducerEpoch
	}
	c.overtake(m, version)
	var touched []string
	if open {
		touched = p.touched()
	} else if !c.fences(p, m, version) {
		return nil
	}
	by := coordination.Producer{ID: m.ProducerID, Epoch: m.ProducerEpoch, Transactional: true, Control: true}
	if err := c.writer.WriteAsProducer(by, markersKey, []coordination.Record{markerRecord(m)}); err != nil {
		return err
	}
	c.AddAffectedKeys(touched...)
	return nil
}

// lastCoordinator is the epoch of who ended the producer's last transaction. p may be nil.
func (p *producer) lastCoordinator() int32 {
	if p == nil {
		return -1
	}
	return p.coordinator
}

// fences reports whether a marker that ends nothing is written all the same. By version 1 only its
// coordinator's epoch keeps a late one of the coordinator before from ending the next transaction.
// p may be nil.
func (c *Groups) fences(p *producer, m batch.Marker, version int8) bool {
	switch {
	case version >= 2:
		return false
	case p == nil:
		return len(c.producers) < mostProducers && c.memory.HasCapacity(producerOverhead)
	}
	return m.CoordinatorEpoch > p.coordinator
}

// markersKey is what markers are written about: no group has this id.
const markersKey = ""

// markerChange is what a marker says.
type markerChange struct {
	in *Groups
	batch.Marker
}

func markerRecord(m batch.Marker) coordination.Record {
	key, value := m.Record()
	return coordination.Record{Key: key, Value: value}
}

// decodeMarker reads a control record; there are other kinds than those that end transactions.
func (c *Groups) decodeMarker(by coordination.Producer, r coordination.Record) (coordination.Change, error) {
	if m, ok := batch.MarkerOf(by.ID, by.Epoch, r.Key, r.Value); ok {
		return &markerChange{c, m}, nil
	}
	return nil, nil
}

// Key implements coordination.Change.
func (m *markerChange) Key() string { return markersKey }

// Record implements coordination.Change.
func (m *markerChange) Record() coordination.Record { return markerRecord(m.Marker) }

// Apply implements coordination.Change.
func (m *markerChange) Apply() {
	p := m.in.producer(m.ProducerID)
	for _, id := range p.touched() {
		m.in.Changed(id, true, func(g *Group) { g.end(m.ProducerID, m.Commit) })
	}
	p.epoch, p.coordinator, p.groups, p.idle = m.ProducerEpoch, m.CoordinatorEpoch, nil, 0
}

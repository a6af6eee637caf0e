package batch

import (
	"encoding/binary"
	"math"
)

// Marker ends a producer's transaction on a partition: the one record of a control batch, as Kafka
// writes it (EndTransactionMarker).
type Marker struct {
	ProducerID int64 `json:"ProducerID"`
	// ProducerEpoch is that of the transaction's batches, or by KIP-890 the one after it, with which
	// the producer goes on.
	ProducerEpoch int16 `json:"ProducerEpoch"`
	// CoordinatorEpoch is the leader epoch of the coordinator's partition when it decided. A partition
	// takes no marker of an older one than it knows.
	CoordinatorEpoch int32 `json:"CoordinatorEpoch"`
	Commit           bool  `json:"Commit"` // else the transaction is aborted
}

// NoCoordinator is the CoordinatorEpoch of an operator's marker until it is written; see After.
const NoCoordinator = math.MinInt32

// After returns the marker as it is written where the producer's last one had a coordinator's
// epoch, -1 if there was none. An operator's leaves that as it is: by a later one the producer's
// own coordinator would be refused, and none of its transactions would end there again.
func (m Marker) After(coordinator int32) Marker {
	if m.CoordinatorEpoch == NoCoordinator {
		m.CoordinatorEpoch = max(coordinator, 0)
	}
	return m
}

// MayEnd reports whether a marker may be that of a producer's transaction of an epoch. version is
// that of transactions by which the producer works: from 2 on the marker has a later epoch.
func (m Marker) MayEnd(epoch int16, version int8) bool {
	return m.ProducerEpoch > epoch || m.ProducerEpoch == epoch && version < 2
}

// Types of control records, as their keys say.
const (
	abortMarker  = 0
	commitMarker = 1
)

// Sizes of a marker's key (version:2, type:2) and value (version:2, coordinator epoch:4). Later
// versions may append to them.
const (
	markerKeyBytes   = 4
	markerValueBytes = 6
)

// Batch makes the marker's batch, written at a time in ms since the epoch.
func (m Marker) Batch(ms int64) Batch {
	key, value := m.Record()
	b := Build([]Record{{Timestamp: ms, Key: key, Value: value}})
	b.SetProducer(m.ProducerID, m.ProducerEpoch, NoSequence)
	b.SetTransaction(true, true)
	return b
}

// NoSequence is in place of a sequence number in a producer's batch that the producer did not send
// itself.
const NoSequence = -1

// Record returns key and value of the marker's record.
func (m Marker) Record() (key, value []byte) {
	key, value = make([]byte, markerKeyBytes), make([]byte, markerValueBytes)
	if m.Commit {
		binary.BigEndian.PutUint16(key[2:], commitMarker)
	}
	binary.BigEndian.PutUint32(value[2:], uint32(m.CoordinatorEpoch))
	return key, value
}

// MarkerOf reads a marker from its record and its batch's producer. ok is false for control records
// of other kinds, which end nothing.
func MarkerOf(id int64, epoch int16, key, value []byte) (m Marker, ok bool) {
	if len(key) < markerKeyBytes || len(value) < markerValueBytes {
		return m, false
	}
	kind := binary.BigEndian.Uint16(key[2:])
	m = Marker{id, epoch, int32(binary.BigEndian.Uint32(value[2:])), kind == commitMarker}
	return m, kind == abortMarker || kind == commitMarker
}

// Marker returns the marker that a batch is; ok is false if it is none.
func (b Batch) Marker() (m Marker, ok bool) {
	if !b.Control() || b.ProducerID() < 0 || b.Count() != 1 {
		return m, false
	}
	err := b.EachWith(0, func(r Record) bool { // whoever made the batch may have put millions there
		m, ok = MarkerOf(b.ProducerID(), b.ProducerEpoch(), r.Key, r.Value)
		return false
	})
	return m, ok && err == nil
}

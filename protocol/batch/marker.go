package batch

import (
	"encoding/binary"
	"math"
)

// Marker ends a producer's transaction on a partition: the one record of a control batch, as Kafka
// writes it (EndTransactionMarker).
type Marker struct {
	ProducerID int64 `json:"ProducerID"`
	// ProducerEpoch is the epoch of the transaction's batches or, with KIP-890, the bumped epoch
	// that the producer uses next.
	ProducerEpoch int16 `json:"ProducerEpoch"`
	// CoordinatorEpoch is the coordinator partition's leader epoch at the time of the decision.
	// Partitions reject markers with a stale coordinator epoch.
	CoordinatorEpoch int32 `json:"CoordinatorEpoch"`
	Commit           bool  `json:"Commit"` // false means abort
}

// NoCoordinator is the placeholder CoordinatorEpoch of an operator-issued marker. See
// ResolveCoordinatorEpoch.
const NoCoordinator = math.MinInt32

// ResolveCoordinatorEpoch replaces NoCoordinator with coordinator, the epoch of the producer's
// previous marker (-1 if absent, which resolves to 0). An operator-issued marker must not raise the
// epoch: that would fence the real coordinator and prevent the producer's later transactions from
// completing.
func (m Marker) ResolveCoordinatorEpoch(coordinator int32) Marker {
	if m.CoordinatorEpoch == NoCoordinator {
		m.CoordinatorEpoch = max(coordinator, 0)
	}
	return m
}

// CanEndTransaction reports whether m can end a transaction with the given producer epoch.
// Transaction version 2 and later require the marker to have a higher epoch.
func (m Marker) CanEndTransaction(epoch int16, version int8) bool {
	return m.ProducerEpoch > epoch || (m.ProducerEpoch == epoch && version < 2)
}

// Control record types, stored in the record key.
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

// Batch encodes the marker as a control batch with a timestamp in Unix milliseconds.
func (m Marker) Batch(ms int64) Batch {
	key, value := m.Record()
	b := Build([]Record{{Timestamp: ms, Key: key, Value: value}})
	b.SetProducer(m.ProducerID, m.ProducerEpoch, NoSequence)
	b.SetTransaction(true, true)
	return b
}

// NoSequence is the base sequence of a batch that the broker writes on behalf of a producer.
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

// ParseMarker decodes a control record written for the given producer. ok is false unless it is a
// commit or abort marker.
func ParseMarker(id int64, epoch int16, key, value []byte) (m Marker, ok bool) {
	if len(key) < markerKeyBytes || len(value) < markerValueBytes {
		return m, false
	}

	kind := binary.BigEndian.Uint16(key[2:])
	m = Marker{
		ProducerID:       id,
		ProducerEpoch:    epoch,
		CoordinatorEpoch: int32(binary.BigEndian.Uint32(value[2:])),
		Commit:           kind == commitMarker,
	}
	return m, kind == abortMarker || kind == commitMarker
}

// Marker decodes the batch's transaction marker. ok is false if the batch is not a marker.
func (b Batch) Marker() (m Marker, ok bool) {
	if !b.Control() || b.ProducerID() < 0 || b.Count() != 1 {
		return m, false
	}

	err := b.EachWithMaxHeaders(0, func(r Record) bool { // skip headers: an untrusted batch may contain millions
		m, ok = ParseMarker(b.ProducerID(), b.ProducerEpoch(), r.Key, r.Value)
		return false
	})
	return m, ok && err == nil
}

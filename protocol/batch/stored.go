package batch

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
)

// MaxOffset is the highest offset accepted from another log. It prevents overflow in offset
// arithmetic.
const MaxOffset = 1 << 62

// CheckStored validates a batch that was read from another log. Unlike Check, it accepts the output
// of brokers and log cleaners: control batches, empty batches, offset gaps and the delete horizon.
// It does not decode the records.
func (b Batch) CheckStored() *protocol.Error {
	var problem string
	switch {
	case len(b) > MaxBytes:
		return protocol.Errorf(kerr.MessageTooLarge, "batch at offset %d has %d bytes, exceeding the maximum of %d",
			b.BaseOffset(), len(b), MaxBytes)
	case !b.HasValidCRC():
		problem = "checksum mismatch"
	case b.BaseOffset() < 0 || b.BaseOffset() > MaxOffset || b.LastOffsetDelta() < 0:
		problem = "invalid offset range"
	case b.Count() < 0 || b.Count()-1 > b.LastOffsetDelta():
		problem = "record count does not fit the offset range"
	case b.Codec() > codecZstd:
		problem = "unknown compression codec"
	case b.Control() && b.Codec() != codecNone: // Every replica decodes markers while applying them.
		problem = "compressed control batch"
	case b.Transactional() && b.ProducerID() < 0:
		problem = "transactional batch without a producer ID"
	default:
		return nil
	}
	return protocol.Errorf(kerr.CorruptMessage, "invalid batch at offset %d: %s", b.BaseOffset(), problem)
}

// IsLegacy reports whether b starts with a message in format 0 or 1, which Kafka wrote before
// version 0.11.
func IsLegacy(b []byte) bool { return len(b) > magicAt && b[magicAt] < 2 }

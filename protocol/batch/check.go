package batch

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
)

// Check validates that b is exactly one batch with a correct CRC and a header that a producer may
// send. Use Verify to validate the records.
func Check(b []byte) (Batch, *protocol.Error) {
	if len(b) < HeaderBytes {
		return nil, protocol.Errorf(kerr.CorruptMessage, "record batch header truncated: got %d bytes", len(b))
	}
	if magic := int8(b[magicAt]); magic != 2 {
		return nil, protocol.Errorf(kerr.InvalidRecord, "unsupported record batch magic %d: must be 2", magic)
	}

	batch, rest, ok := Next(b)
	switch {
	case !ok:
		return nil, protocol.Errorf(kerr.CorruptMessage, "invalid batch length %d for %d bytes of record data",
			int32(binary.BigEndian.Uint32(b[lengthAt:])), len(b))
	case len(rest) > 0:
		return nil, protocol.Errorf(kerr.InvalidRecord, "more than one batch was sent for a partition")
	case batch.CRC() != batch.checksum():
		return nil, protocol.Errorf(kerr.CorruptMessage, "record batch checksum mismatch")
	}
	return batch, batch.checkHeader()
}

func (b Batch) checkHeader() *protocol.Error {
	switch {
	case b.Count() <= 0 || b.LastOffsetDelta() != b.Count()-1:
		return protocol.Errorf(kerr.InvalidRecord, "invalid record count %d for last offset delta %d",
			b.Count(), b.LastOffsetDelta())
	case b.Codec() > codecZstd:
		return protocol.Errorf(kerr.UnsupportedCompressionType, "unknown compression codec %d", b.Codec())
	case b.Control():
		return protocol.Errorf(kerr.InvalidRecord, "clients may not write control batches")
	case b.Attributes()&deleteHorizonBit != 0:
		return protocol.Errorf(kerr.InvalidRecord, "clients may not set the delete horizon")
	case b.ProducerID() >= 0 && (b.ProducerEpoch() < 0 || b.BaseSequence() < 0):
		return protocol.Errorf(kerr.InvalidRecord,
			"producer %d sent epoch %d and sequence %d: both must be non-negative",
			b.ProducerID(), b.ProducerEpoch(), b.BaseSequence())
	case b.Transactional() && b.ProducerID() < 0:
		return protocol.Errorf(kerr.InvalidRecord, "a transactional batch needs a producer id")
	}
	return nil
}

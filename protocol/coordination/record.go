package coordination

import "github.com/troupe-mq/troupe/protocol/fairshare"

// Record is a record in a coordinator's internal topic. A nil Value is a tombstone.
type Record struct {
	Key, Value []byte
	// Timestamp is the write time in Unix milliseconds. It is 0 unless the record was read from the
	// log.
	Timestamp int64
	// Owner is the tenant to which the state is charged. Writer sets it, and the host persists it.
	Owner fairshare.ID
}

// Bytes returns the estimated encoded size of the record.
func (r Record) Bytes() int { return len(r.Key) + len(r.Value) + maxRecordOverhead }

// maxRecordOverhead is the maximum encoded size of a record in bytes, excluding its key and value.
const maxRecordOverhead = 32

// Producer holds the producer identity and transaction attributes of a record batch.
type Producer struct {
	ID    int64
	Epoch int16
	// Transactional records are pending until the producer's transaction ends.
	Transactional bool
	// Control records are the markers that end a transaction.
	Control bool
}

// NoProducer identifies records that the coordinator writes on its own behalf.
var NoProducer = Producer{ID: -1, Epoch: -1}

// Write contains the records of one operation. They have already been applied and must be appended
// atomically.
type Write struct {
	Producer Producer
	Records  []Record

	key       string
	extraKeys []string // additional keys affected by the write
	callbacks []commitCallback
}

// Bytes returns the estimated encoded size of the records.
func (w *Write) Bytes() (n int) {
	for _, r := range w.Records {
		n += r.Bytes()
	}
	return n
}

// SplitIntoBatches groups consecutive writes into record batches. Each batch has a single producer
// and at most limit bytes, unless one write exceeds the limit. Each transaction marker gets its own
// batch.
func SplitIntoBatches(writes []*Write, limit int) (batches [][]*Write) {
	for len(writes) > 0 {
		n, bytes := 1, writes[0].Bytes()
		for n < len(writes) && writes[n].canBatchWith(writes[0]) && bytes+writes[n].Bytes() <= limit {
			bytes += writes[n].Bytes()
			n++
		}

		batches = append(batches, writes[:n])
		writes = writes[n:]
	}
	return batches
}

// canBatchWith reports whether w and other may share a record batch.
func (w *Write) canBatchWith(other *Write) bool {
	return w.Producer == other.Producer && !w.Producer.Control
}

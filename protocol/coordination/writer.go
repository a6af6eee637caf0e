package coordination

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol/fairshare"
)

// MaxWriteBytes is the default maximum size of a Write. It is well above typical coordinator writes
// (Kafka allows 1 MiB) and well below the maximum log entry size.
const MaxWriteBytes = 8 << 20

// Change is a state change decoded from a record.
type Change interface {
	// Key returns the affected coordinator key, such as a group ID.
	Key() string
	// Record encodes the change.
	Record() Record
	// Apply applies the change. Persisted state must not be modified in any other way.
	Apply()
}

// Decode decodes a record. For a malformed record, it may return a usable partial change together
// with the error. It returns nil, nil for unknown record types, which are skipped.
type Decode func(producer Producer, r Record) (Change, error)

// Writer applies both new and replayed records to a state machine.
type Writer struct {
	uncommitted *Uncommitted
	memory      *Account
	decode      Decode
	maxBytes    int
}

// NewWriter returns a Writer that queues writes in u, and persists and restores the owners in memory.
// limit is the maximum size of a Write in bytes; 0 selects MaxWriteBytes.
func NewWriter(u *Uncommitted, memory *Account, decode Decode, limit int) Writer {
	if limit == 0 {
		limit = MaxWriteBytes
	}
	return Writer{uncommitted: u, memory: memory, decode: decode, maxBytes: limit}
}

// Replay applies a record from the log. See StateMachine.Replay.
func (w *Writer) Replay(producer Producer, r Record) error {
	change, err := w.decode(producer, r)
	if change != nil {
		// setOwner transfers a key that already has memory. RunAs covers a key that this record
		// creates.
		w.memory.setOwner(change.Key(), r.Owner)
		w.memory.RunAs(fairshare.Tenant{ID: r.Owner}, change.Apply)
	}
	return err
}

// Write applies the records for key and queues them for appending. On error, the state is
// unchanged.
func (w *Writer) Write(key string, records []Record) *kerr.Error {
	return w.WriteAsProducer(NoProducer, key, records)
}

// FitsInWrite reports whether bytes is within the size limit of a single write.
func (w *Writer) FitsInWrite(bytes int) bool { return bytes <= w.maxBytes }

// WriteAsProducer is like Write but attributes the records to producer.
func (w *Writer) WriteAsProducer(producer Producer, key string, records []Record) *kerr.Error {
	if w.uncommitted.readOnly {
		return kerr.CoordinatorNotAvailable
	}

	write := &Write{Producer: producer, Records: records, key: key}
	if !w.FitsInWrite(write.Bytes()) {
		return kerr.RecordListTooLarge
	}

	// Verify every record before applying any, because an applied change cannot be rolled back.
	changes := make([]Change, len(records))
	owner := w.memory.Owner(key)
	for i, r := range records {
		change, err := w.verifyRoundTrip(producer, key, r)
		if err != nil {
			return kerr.UnknownServerError
		}
		changes[i] = change
		records[i].Owner = owner
	}

	for _, change := range changes {
		change.Apply()
	}
	w.uncommitted.enqueueWrite(write)
	return nil
}

// WriteAll writes any number of independent records, splitting them into several writes if
// necessary. The trailer records, which must be small, are appended to each write.
func (w *Writer) WriteAll(key string, records []Record, trailer ...Record) *kerr.Error {
	for len(records) > 0 {
		// Fill only half of the limit, which leaves room for the trailer.
		n, bytes := 1, records[0].Bytes()
		for n < len(records) && bytes+records[n].Bytes() <= w.maxBytes/2 {
			bytes += records[n].Bytes()
			n++
		}

		if err := w.Write(key, slices.Concat(records[:n], trailer)); err != nil {
			return err
		}
		records = records[n:]
	}
	return nil
}

// verifyRoundTrip decodes r and checks that it encodes to the same bytes, so that replay reproduces
// the change.
//
// Encoding reports no errors. A string that overflows its 16-bit length, for example, would
// otherwise be noticed only by the next coordinator, after the client had been told that the write
// succeeded.
func (w *Writer) verifyRoundTrip(producer Producer, key string, r Record) (Change, error) {
	change, err := w.decode(producer, r)
	switch {
	case err != nil:
		return nil, err
	case change == nil:
		return nil, fmt.Errorf("coordination: record for key %q has an unknown type", key)
	case change.Key() != key:
		return nil, fmt.Errorf("coordination: record for key %q decodes to different key %q", key, change.Key())
	}

	encoded := change.Record()
	sameBytes := bytes.Equal(encoded.Key, r.Key) && bytes.Equal(encoded.Value, r.Value)
	// bytes.Equal does not distinguish a tombstone from an empty value.
	sameKind := (encoded.Value == nil) == (r.Value == nil)
	if !sameBytes || !sameKind {
		return nil, fmt.Errorf("coordination: record for key %q differs after decoding and re-encoding", key)
	}
	return change, nil
}

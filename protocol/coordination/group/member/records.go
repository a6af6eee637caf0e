package member

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"github.com/twmb/franz-go/pkg/kbin"

	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
)

// RecordType describes a Kafka group record type in __consumer_offsets.
type RecordType struct {
	Number int16 // first field of the record key
	// HasSubject reports whether the key includes a member ID or regular expression.
	HasSubject bool
	New        func() Value // allocates an empty value
}

// Value is the decoded value of a group record.
type Value interface {
	// AppendTo appends the fields of Kafka's schema, with their tags.
	AppendTo([]byte) []byte
	// ReadFrom decodes the fields written by AppendTo.
	ReadFrom(*kbin.Reader)
}

// NewValue allocates a zero T, for use as RecordType.New.
func NewValue[T any, P interface {
	*T
	Value
}]() Value {
	return P(new(T))
}

// Key is a decoded record key. Subject is the member ID or regular expression, if the type has a
// subject.
type Key struct {
	*RecordType
	Group   string
	Subject string
}

func (k Key) encode() []byte {
	b := kbin.AppendString(kbin.AppendInt16(nil, k.Number), k.Group)
	if k.HasSubject {
		b = kbin.AppendString(b, k.Subject)
	}
	return b
}

// Record encodes a record with key k and value v. A nil v produces a tombstone.
func (k Key) Record(v Value) coordination.Record {
	r := coordination.Record{Key: k.encode()}
	if v != nil {
		r.Value = v.AppendTo(kbin.AppendInt16(nil, 0))
	}
	return r
}

// readKey decodes a record key. The result has a nil RecordType if its type is not in types.
func readKey(types []*RecordType, key []byte) (Key, error) {
	for _, t := range types {
		if len(key) < 2 || uint16(t.Number) != binary.BigEndian.Uint16(key) {
			continue
		}

		b := kbin.Reader{Src: key[2:]}
		k := Key{RecordType: t, Group: b.String()}
		if t.HasSubject {
			k.Subject = b.String()
		}

		if err := b.Complete(); err != nil || !bytes.Equal(k.encode(), key) {
			return k, fmt.Errorf("group: decoding key of record type %d: %w", t.Number, offsets.KeyDecodeError(err))
		}
		return k, nil
	}
	return Key{}, nil
}

// DecodeValue decodes a record value. Only version 0 exists: Kafka extends these schemas with
// tagged fields, and unknown tags are skipped.
func (t *RecordType) DecodeValue(value []byte) (Value, error) {
	b := kbin.Reader{Src: value}
	v := t.New()
	if version := b.Int16(); version != 0 {
		return nil, fmt.Errorf("group: unsupported version %d of record type %d", version, t.Number)
	}

	v.ReadFrom(&b)
	if err := b.Complete(); err != nil {
		return nil, fmt.Errorf("group: decoding value of record type %d: %w", t.Number, err)
	}
	return v, nil
}

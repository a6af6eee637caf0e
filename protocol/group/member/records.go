package member

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"github.com/twmb/franz-go/pkg/kbin"

	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/group/offsets"
)

// Type is a type of Kafka's records in __consumer_offsets: what they say of a group.
type Type struct {
	Number int16 // their keys begin with it
	// Each reports that there is one for each member of a group, or for each regular expression.
	Each bool
	New  func() Value // an empty value
}

// Value is what a record says.
type Value interface {
	// AppendTo appends the fields of Kafka's schema, with their tags.
	AppendTo([]byte) []byte
	// ReadFrom reads them.
	ReadFrom(*kbin.Reader)
}

// Empty is New of a type whose values are of T.
func Empty[T any, P interface {
	*T
	Value
}]() Value {
	return P(new(T))
}

// Key is the key of a record: its type, and which member or expression of the group it is about, if
// of one.
type Key struct {
	*Type
	Group string
	Of    string
}

func (k Key) bytes() []byte {
	b := kbin.AppendString(kbin.AppendInt16(nil, k.Number), k.Group)
	if k.Each {
		b = kbin.AppendString(b, k.Of)
	}
	return b
}

// Is returns the record with which a value is written; nil deletes it.
func (k Key) Is(v Value) coordination.Record {
	r := coordination.Record{Key: k.bytes()}
	if v != nil {
		r.Value = v.AppendTo(kbin.AppendInt16(nil, 0))
	}
	return r
}

// readKey reads a record's key; its type is nil if it is none of these.
func readKey(types []*Type, key []byte) (Key, error) {
	for _, t := range types {
		if len(key) < 2 || uint16(t.Number) != binary.BigEndian.Uint16(key) {
			continue
		}
		b := kbin.Reader{Src: key[2:]}
		k := Key{Type: t, Group: b.String()}
		if t.Each {
			k.Of = b.String()
		}
		if err := b.Complete(); err != nil || !bytes.Equal(k.bytes(), key) {
			return k, fmt.Errorf("group: key of a record of type %d: %w", t.Number, offsets.KeyDecodeError(err))
		}
		return k, nil
	}
	return Key{}, nil
}

// Read reads a record's value. Kafka has only added tags to them so far, which whoever does not
// know them passes over.
func (t *Type) Read(value []byte) (Value, error) {
	b, v := kbin.Reader{Src: value}, t.New()
	if version := b.Int16(); version != 0 {
		return nil, fmt.Errorf("group: version %d of a record of type %d", version, t.Number)
	}
	v.ReadFrom(&b)
	if err := b.Complete(); err != nil {
		return nil, fmt.Errorf("group: value of a record of type %d: %w", t.Number, err)
	}
	return v, nil
}

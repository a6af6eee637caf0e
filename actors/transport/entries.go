package transport

import (
	"bytes"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// Field numbers of raftpb.
const (
	messageEntries = 7
	entryType      = 1
	entryTerm      = 2
	entryIndex     = 3
	entryData      = 4
)

// parseMessage decodes a Raft message from a frame of size frameBytes. Entry data that fills at
// least half of the frame aliases b. Smaller entries are copied so that they do not pin a large
// frame.
func parseMessage(b []byte, frameBytes int) (*raftpb.Message, error) {
	m := &raftpb.Message{}
	var rest []byte // the message without its entries
	for remaining := b; len(remaining) > 0; {
		number, kind, n := protowire.ConsumeTag(remaining)
		if n < 0 {
			return nil, fmt.Errorf("%w: %v", errFrame, protowire.ParseError(n))
		}
		value := protowire.ConsumeFieldValue(number, kind, remaining[n:])
		if value < 0 {
			return nil, fmt.Errorf("%w: %v", errFrame, protowire.ParseError(value))
		}
		field := remaining[:n+value]
		remaining = remaining[n+value:]
		if number != messageEntries || kind != protowire.BytesType {
			rest = append(rest, field...)
			continue
		}
		body, _ := protowire.ConsumeBytes(field[n:])
		e, ok := parseEntry(body, frameBytes)
		if !ok {
			return m, unmarshal(b, m)
		}
		m.Entries = append(m.Entries, e)
	}
	if len(m.Entries) == 0 {
		return m, unmarshal(b, m)
	}
	return m, merge(rest, m)
}

func unmarshal(b []byte, m *raftpb.Message) error {
	m.Entries = nil
	return merge(b, m)
}

// merge decodes b into m without resetting m.
func merge(b []byte, m *raftpb.Message) error {
	if err := (proto.UnmarshalOptions{Merge: true}).Unmarshal(b, m); err != nil {
		return fmt.Errorf("%w: %v", errFrame, err)
	}
	return nil
}

// parseEntry decodes an entry. It returns false for malformed or unknown fields.
func parseEntry(b []byte, frameBytes int) (*raftpb.Entry, bool) {
	e := &raftpb.Entry{}
	for len(b) > 0 {
		number, kind, n := protowire.ConsumeTag(b)
		if n < 0 {
			return nil, false
		}
		b = b[n:]
		switch {
		case number == entryData && kind == protowire.BytesType:
			if e.Data, n = protowire.ConsumeBytes(b); n < 0 {
				return nil, false
			}
			if 2*len(e.Data) < frameBytes {
				e.Data = bytes.Clone(e.Data)
			} else {
				e.Data = e.Data[:len(e.Data):len(e.Data)] // prevent appends from overwriting the frame
			}
		case kind == protowire.VarintType:
			var v uint64
			if v, n = protowire.ConsumeVarint(b); n < 0 || !setField(e, number, v) {
				return nil, false
			}
		default:
			return nil, false
		}
		b = b[n:]
	}
	return e, true
}

func setField(e *raftpb.Entry, number protowire.Number, v uint64) bool {
	switch number {
	case entryType:
		if v > uint64(raftpb.EntryConfChangeV2) {
			return false
		}
		e.Type = raftpb.EntryType(v).Enum()
	case entryTerm:
		e.Term = &v
	case entryIndex:
		e.Index = &v
	default:
		return false
	}
	return true
}

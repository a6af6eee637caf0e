package transport

import (
	"bytes"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// Field numbers of raftpb.
const (
	messageKind    = 1
	messageTo      = 2
	messageFrom    = 3
	messageTerm    = 4
	messageLogTerm = 5
	messageIndex   = 6
	messageEntries = 7
	messageCommit  = 8
	messageContext = 12

	entryType  = 1
	entryTerm  = 2
	entryIndex = 3
	entryData  = 4
)

// parseMessage decodes a Raft message from a frame of size frameBytes. Entry data that fills at
// least half of the frame aliases b. Smaller entries are copied so that they do not pin a large
// frame.
func parseMessage(b []byte, frameBytes int) (*raftpb.Message, error) {
	if m, ok := parseCommonMessage(b, frameBytes); ok {
		return m, nil
	}

	m := &raftpb.Message{}
	if err := proto.Unmarshal(b, m); err != nil {
		return nil, fmt.Errorf("%w: %v", errFrame, err)
	}
	return m, nil
}

// parseCommonMessage decodes appends and their responses. Unlike proto.Unmarshal, it does not allocate each
// field separately. It returns false for malformed input and for the fields of other messages.
func parseCommonMessage(b []byte, frameBytes int) (*raftpb.Message, bool) {
	var decoded struct {
		kind   raftpb.MessageType
		values [messageCommit + 1]uint64 // by field number
	}
	m := &raftpb.Message{}
	fields := [...]**uint64{
		messageTo:      &m.To,
		messageFrom:    &m.From,
		messageTerm:    &m.Term,
		messageLogTerm: &m.LogTerm,
		messageIndex:   &m.Index,
		messageCommit:  &m.Commit,
	}

	for len(b) > 0 {
		f, rest := consumeField(b)
		b = rest
		switch {
		case f.isBytes(messageEntries):
			e, ok := parseEntry(f.bytes, frameBytes)
			if !ok {
				return nil, false
			}
			m.Entries = append(m.Entries, e)
		case f.isBytes(messageContext):
			m.Context = bytes.Clone(f.bytes)
		case f.isVarint(messageKind):
			decoded.kind = raftpb.MessageType(f.varint)
			m.Type = &decoded.kind
		case f.kind == protowire.VarintType && int(f.number) < len(fields) && fields[f.number] != nil:
			decoded.values[f.number] = f.varint
			*fields[f.number] = &decoded.values[f.number]
		default:
			return nil, false
		}
	}
	return m, true
}

// parseEntry decodes an entry. It returns false for malformed or unknown fields.
func parseEntry(b []byte, frameBytes int) (*raftpb.Entry, bool) {
	// The values are separate from the entry, so that a retained pointer to one of them does not retain the data.
	var values struct {
		kind        raftpb.EntryType
		term, index uint64
	}
	e := &raftpb.Entry{}

	for len(b) > 0 {
		f, rest := consumeField(b)
		b = rest
		switch {
		case f.isBytes(entryData) && 2*len(f.bytes) < frameBytes:
			e.Data = bytes.Clone(f.bytes)
		case f.isBytes(entryData):
			e.Data = slices.Clip(f.bytes) // prevent appends from overwriting the frame
		case f.isVarint(entryType):
			values.kind = raftpb.EntryType(f.varint)
			e.Type = &values.kind
		case f.isVarint(entryTerm):
			values.term = f.varint
			e.Term = &values.term
		case f.isVarint(entryIndex):
			values.index = f.varint
			e.Index = &values.index
		default:
			return nil, false
		}
	}
	return e, true
}

// wireField is a Protobuf field of the varint or bytes type. The number 0 denotes any other input.
type wireField struct {
	number protowire.Number
	kind   protowire.Type
	varint uint64
	bytes  []byte
}

func (f wireField) isVarint(n protowire.Number) bool {
	return f.number == n && f.kind == protowire.VarintType
}

func (f wireField) isBytes(n protowire.Number) bool {
	return f.number == n && f.kind == protowire.BytesType
}

// consumeField decodes the first field of b. The results alias b.
func consumeField(b []byte) (f wireField, rest []byte) {
	var tagBytes int
	f.number, f.kind, tagBytes = protowire.ConsumeTag(b)

	valueBytes := -1
	switch {
	case tagBytes < 0:
		// The tag is malformed, so valueBytes remains negative.
	case f.kind == protowire.VarintType:
		f.varint, valueBytes = protowire.ConsumeVarint(b[tagBytes:])
	case f.kind == protowire.BytesType:
		f.bytes, valueBytes = protowire.ConsumeBytes(b[tagBytes:])
	}

	if valueBytes < 0 {
		return wireField{}, nil
	}
	return f, b[tagBytes+valueBytes:]
}

package transport

import (
	"bytes"
	"encoding/binary"
	"errors"

	"github.com/asynkron/protoactor-go/remote"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
)

// codec is wire-compatible with gRPC's protobuf codec but optimizes batches of frames. It sends
// large frames without copying (see bufferPool) and copies each received frame once, into its own
// allocation. Other messages use the default codec.
type codec struct{ encoding.CodecV2 }

var frameCodec = codec{encoding.GetCodecV2(proto.Name)}

// maxCopyBytes is the maximum payload size for which copying is cheaper than a separate buffer.
const maxCopyBytes = 1 << 10

// Field tags of protoactor's messages.
const (
	tagBatch    = 1<<3 | byte(protowire.BytesType) // RemoteMessage field
	tagTypeName = 1<<3 | byte(protowire.BytesType) // MessageBatch field
	tagTarget   = 2<<3 | byte(protowire.BytesType)
	tagEnvelope = 3<<3 | byte(protowire.BytesType)
	tagTypeID   = 1<<3 | byte(protowire.VarintType) // MessageEnvelope field
	tagData     = 2<<3 | byte(protowire.BytesType)
	tagTargetID = 3<<3 | byte(protowire.VarintType)
)

// Marshal implements encoding.CodecV2.
func (c codec) Marshal(v any) (mem.BufferSlice, error) {
	if m, ok := v.(*remote.RemoteMessage); ok {
		if batch := m.GetMessageBatch(); batch != nil && isPlainBatch(batch) {
			return encodeBatch(batch), nil
		}
	}
	return c.CodecV2.Marshal(v)
}

// isPlainBatch reports whether b uses only the fields that encodeBatch supports.
func isPlainBatch(b *remote.MessageBatch) bool {
	for _, e := range b.Envelopes {
		hasSender := e.Sender != 0 || e.SenderRequestId != 0
		hasExtras := e.SerializerId != 0 || e.MessageHeader != nil || e.TargetRequestId != 0
		if hasSender || hasExtras || e.TypeId < 0 || e.Target < 0 {
			return false
		}
	}
	return len(b.Senders) == 0
}

// encodeBatch encodes a plain batch. Payloads larger than maxCopyBytes are referenced instead of
// copied.
func encodeBatch(batch *remote.MessageBatch) mem.BufferSlice {
	total := 0
	for _, names := range [][]string{batch.TypeNames, batch.Targets} {
		for _, name := range names {
			total += 1 + protowire.SizeBytes(len(name))
		}
	}
	for _, e := range batch.Envelopes {
		total += 1 + protowire.SizeBytes(envelopeSize(e))
	}

	var all mem.BufferSlice
	capacity := 1 + protowire.SizeBytes(total) // referenced payloads are subtracted below
	for _, e := range batch.Envelopes {
		if len(e.MessageData) > maxCopyBytes {
			capacity -= len(e.MessageData)
		}
	}

	b := protowire.AppendVarint(append(make([]byte, 0, capacity), tagBatch), uint64(total))
	for _, name := range batch.TypeNames {
		b = protowire.AppendString(append(b, tagTypeName), name)
	}
	for _, name := range batch.Targets {
		b = protowire.AppendString(append(b, tagTarget), name)
	}

	for _, e := range batch.Envelopes {
		b = protowire.AppendVarint(append(b, tagEnvelope), uint64(envelopeSize(e)))
		b = protowire.AppendVarint(append(b, tagTypeID), uint64(e.TypeId))
		b = protowire.AppendVarint(append(b, tagTargetID), uint64(e.Target))
		b = protowire.AppendVarint(append(b, tagData), uint64(len(e.MessageData)))

		if len(e.MessageData) <= maxCopyBytes {
			b = append(b, e.MessageData...)
			continue
		}

		all = append(all, mem.SliceBuffer(b), frameBuffers.wrapForSend(e.MessageData))
		b = nil
	}

	if len(b) > 0 {
		all = append(all, mem.SliceBuffer(b))
	}
	return all
}

// envelopeSize returns the encoded size of an envelope in a plain batch.
func envelopeSize(e *remote.MessageEnvelope) int {
	return 3 + protowire.SizeVarint(uint64(e.TypeId)) + protowire.SizeVarint(uint64(e.Target)) +
		protowire.SizeBytes(len(e.MessageData))
}

// Unmarshal implements encoding.CodecV2.
func (c codec) Unmarshal(data mem.BufferSlice, v any) error {
	if m, ok := v.(*remote.RemoteMessage); ok {
		r := batchReader{Reader: data.Reader()}
		batch, err := r.readBatch()
		r.Close()
		if err == nil {
			m.MessageType = &remote.RemoteMessage_MessageBatch{MessageBatch: batch}
			return nil
		}
	}
	return c.CodecV2.Unmarshal(data, v)
}

// errNotPlain indicates unsupported or malformed input, which is passed to the default codec.
var errNotPlain = errors.New("not a batch of frames")

// batchReader decodes a plain batch directly from gRPC's receive buffers.
type batchReader struct{ *mem.Reader }

// readBatch decodes the entire input.
func (r batchReader) readBatch() (*remote.MessageBatch, error) {
	if err := r.expectTag(tagBatch); err != nil {
		return nil, err
	}
	if n, err := r.readLength(); err != nil || n != r.Remaining() {
		return nil, errNotPlain
	}

	b := &remote.MessageBatch{}
	for r.Remaining() > 0 {
		tag, err := r.ReadByte()
		if err != nil {
			return nil, err
		}

		switch tag {
		case tagTypeName, tagTarget:
			names := &b.TypeNames
			if tag == tagTarget {
				names = &b.Targets
			}
			*names, err = r.readName(*names)
			if err != nil {
				return nil, err
			}
		case tagEnvelope:
			e, err := r.readEnvelope()
			if err != nil {
				return nil, err
			}
			b.Envelopes = append(b.Envelopes, e)
		default:
			return nil, errNotPlain
		}
	}
	return b, nil
}

func (r batchReader) readEnvelope() (*remote.MessageEnvelope, error) {
	n, err := r.readLength()
	if err != nil {
		return nil, err
	}

	e := &remote.MessageEnvelope{}
	for end := r.Remaining() - n; r.Remaining() != end; {
		tag, err := r.ReadByte()
		if err != nil || r.Remaining() < end {
			return nil, errNotPlain
		}

		switch tag {
		case tagTypeID, tagTargetID:
			id, err := r.readInt32()
			if err != nil {
				return nil, err
			}
			if tag == tagTypeID {
				e.TypeId = id
			} else {
				e.Target = id
			}
		case tagData:
			e.MessageData, err = r.readBytes()
			if err != nil {
				return nil, err
			}
		default:
			return nil, errNotPlain
		}
	}
	return e, nil
}

func (r batchReader) expectTag(tag byte) error {
	if got, err := r.ReadByte(); err != nil || got != tag {
		return errNotPlain
	}
	return nil
}

// readLength reads a length prefix and checks it against the remaining input.
func (r batchReader) readLength() (int, error) {
	n, err := binary.ReadUvarint(r)
	if err != nil || n > uint64(r.Remaining()) {
		return 0, errNotPlain
	}
	return int(n), nil
}

// readName appends a type or target name to before. It returns a shared slice for the single name
// used by frame batches.
func (r batchReader) readName(before []string) ([]string, error) {
	b, err := r.readBytes()
	switch {
	case err != nil:
		return nil, err
	case len(before) > 0:
		// Only a list with a single name is shared.
	case string(b) == messageName:
		return frameTypes, nil
	case string(b) == frameActorName:
		return frameTargets, nil
	}
	return append(before, string(b)), nil
}

func (r batchReader) readInt32() (int32, error) {
	n, err := binary.ReadUvarint(r)
	if err != nil || n > 1<<31-1 {
		return 0, errNotPlain
	}
	return int32(n), nil
}

// readBytes returns a copy of a length-prefixed field.
func (r batchReader) readBytes() ([]byte, error) {
	n, err := r.readLength()
	if err != nil {
		return nil, err
	}

	var scratch [16][]byte
	pieces, err := r.Peek(n, scratch[:0])
	if err != nil {
		return nil, errNotPlain
	}

	b := bytes.Join(pieces, nil) // unlike make, avoids zeroing
	if _, err := r.Discard(n); err != nil {
		return nil, errNotPlain
	}
	return b, nil
}

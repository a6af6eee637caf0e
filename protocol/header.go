package protocol

import (
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// minHeaderBytes is the size of the header fields before the client ID.
const minHeaderBytes = 8

// MaxTags is the maximum number of tagged fields in a request header, and the maximum total in a
// Produce request body.
const MaxTags = 10_000

// Header is a Kafka request header.
type Header struct {
	Key           kmsg.Key
	Version       int16
	CorrelationID int32
	ClientID      string // empty if null
}

// ParseHeader parses the header of a request frame and returns the body. If kmsg does not support
// the API or version, the header length cannot be determined, so body is nil and known is false.
func ParseHeader(frame []byte) (h Header, body []byte, known bool, err error) {
	if len(frame) < minHeaderBytes {
		return h, nil, false, malformedErrorf("request header truncated: got %d bytes", len(frame))
	}

	h.Key = kmsg.Key(int16(binary.BigEndian.Uint16(frame)))
	h.Version = int16(binary.BigEndian.Uint16(frame[2:]))
	h.CorrelationID = int32(binary.BigEndian.Uint32(frame[4:]))

	r := reader{b: frame[minHeaderBytes:]}
	if h.Key == kmsg.ControlledShutdown && h.Version == 0 {
		return h, r.b, true, nil // header v0
	}
	h.ClientID = r.nullableString()

	request := kmsg.RequestForKey(h.Key.Int16())
	if request == nil || h.Version < 0 || h.Version > request.MaxVersion() {
		return h, nil, false, r.err
	}

	request.SetVersion(h.Version)
	if request.IsFlexible() {
		r.skipTags()
	}
	return h, r.b, true, r.err
}

// ResponseBytes returns the approximate encoded size of a Fetch response, or 0 for other APIs.
func ResponseBytes(response kmsg.Response) int {
	switch r := response.(type) {
	case *FetchResponse:
		return r.estimateCopiedBytes() + r.RecordBytes()
	case *kmsg.FetchResponse:
		n := 256
		for i := range r.Topics {
			n += 64
			for k := range r.Topics[i].Partitions {
				n += 128 + len(r.Topics[i].Partitions[k].RecordBatches)
			}
		}
		return n
	}
	return 0
}

package protocol

import (
	"encoding/binary"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// minZeroCopyBytes is the minimum size of a record chunk that is sent without copying. Copying a
// smaller chunk is cheaper than adding an I/O vector.
const minZeroCopyBytes = 4 << 10

// ResponseBuffer holds consecutive encoded responses for a vectored write. It references large
// record chunks instead of copying them. The zero value is empty.
type ResponseBuffer struct {
	Buf         []byte // encoded bytes; the caller may supply an empty buffer for reuse
	CopyRecords bool   // copy all records into Buf

	borrowed      []borrowedChunk
	borrowedBytes int // total size of borrowed chunks
}

// borrowedChunk is record data that is sent after Buf[:position].
type borrowedChunk struct {
	position int
	data     []byte
}

// Len returns the total number of bytes to send.
func (e *ResponseBuffer) Len() int { return len(e.Buf) + e.borrowedBytes }

// Append encodes the size, header and body of a response. The records of a FetchResponse must not
// be modified until Reset.
func (e *ResponseBuffer) Append(correlationID int32, r kmsg.Response) {
	at, before := len(e.Buf), e.Len()
	e.Buf = slices.Grow(e.Buf, e.EstimateSize(r)) // avoid repeated reallocation
	e.Buf = append(e.Buf, 0, 0, 0, 0)
	e.Buf = binary.BigEndian.AppendUint32(e.Buf, uint32(correlationID))
	// The ApiVersions response header is never flexible, so all clients can parse it (KIP-511).
	if r.IsFlexible() && kmsg.Key(r.Key()) != kmsg.ApiVersions {
		e.Buf = append(e.Buf, 0) // no tags
	}
	if f, ok := r.(*FetchResponse); ok {
		f.encode(e)
	} else {
		e.Buf = r.AppendTo(e.Buf)
	}
	binary.BigEndian.PutUint32(e.Buf[at:], uint32(e.Len()-before-4))
}

// EstimateSize returns the approximate number of bytes that a Fetch response adds to Buf. It
// returns 0 for other APIs.
func (e *ResponseBuffer) EstimateSize(r kmsg.Response) int {
	if f, ok := r.(*FetchResponse); ok && !e.CopyRecords {
		return f.estimateCopiedBytes()
	}
	return ResponseBytes(r)
}

// appendRecords adds a record chunk by reference, or copies it if it is small or CopyRecords is
// set.
func (e *ResponseBuffer) appendRecords(chunk []byte) {
	if e.CopyRecords || len(chunk) < minZeroCopyBytes {
		e.Buf = append(e.Buf, chunk...)
		return
	}
	e.borrowed = append(e.borrowed, borrowedChunk{len(e.Buf), chunk})
	e.borrowedBytes += len(chunk)
}

// AppendBuffers appends the byte slices to send, in wire order, and returns the extended slice.
func (e *ResponseBuffer) AppendBuffers(into [][]byte) [][]byte {
	from := 0
	for _, l := range e.borrowed {
		if l.position > from {
			into = append(into, e.Buf[from:l.position])
		}
		into = append(into, l.data)
		from = l.position
	}
	if from < len(e.Buf) {
		into = append(into, e.Buf[from:])
	}
	return into
}

// Reset empties the buffer and drops references to borrowed chunks. Buf retains its capacity.
func (e *ResponseBuffer) Reset() {
	clear(e.borrowed)
	e.Buf, e.borrowed, e.borrowedBytes = e.Buf[:0], e.borrowed[:0], 0
}

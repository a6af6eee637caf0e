package protocol

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

// DefaultMaxRequestBytes is Kafka's default socket.request.max.bytes: the maximum frame size,
// excluding the size prefix.
const DefaultMaxRequestBytes = 100 << 20

// A frame buffer starts at initialFrameBytes and grows geometrically as data arrives. Large buffers
// grow more slowly because their unused capacity is unavailable to other connections.
const (
	initialFrameBytes = 4 << 10
	growthFactor      = 4
	largeFrameBytes   = 1 << 20
	largeGrowthFactor = 2
)

// ErrMalformed is wrapped by all request parsing errors. The rest of the stream cannot be parsed,
// so the caller must close the connection.
var ErrMalformed = errors.New("malformed request")

func malformedErrorf(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrMalformed, fmt.Sprintf(format, args...))
}

// ReadFrame reads a size-prefixed frame. It returns ErrMalformed if the size exceeds limit or
// cannot hold a header, io.EOF if the stream ends before the frame, and io.ErrUnexpectedEOF if it
// ends within the frame.
//
// Allocation is proportional to the bytes received, not the declared size. Before each allocation,
// ReadFrame calls grow with the number of additional bytes. grow may block; if it fails, ReadFrame
// returns its error.
func ReadFrame(r io.Reader, limit int, grow func(n int) error) ([]byte, error) {
	n, err := readSize(r, limit)
	if err != nil {
		return nil, err
	}

	var frame []byte
	for len(frame) < n {
		factor := growthFactor
		if len(frame) >= largeFrameBytes {
			factor = largeGrowthFactor
		}
		step := min(n, max(initialFrameBytes, factor*len(frame)))
		if err := grow(step - len(frame)); err != nil {
			return nil, err
		}

		larger := make([]byte, step)
		have := copy(larger, frame)
		if _, err := io.ReadFull(r, larger[have:]); err != nil {
			return nil, toUnexpectedEOF(err)
		}
		frame = larger
	}
	return frame, nil
}

func readSize(r io.Reader, limit int) (int, error) {
	var prefix [4]byte
	if _, err := io.ReadFull(r, prefix[:]); err != nil {
		return 0, err
	}

	n := int32(binary.BigEndian.Uint32(prefix[:]))
	if n < minHeaderBytes {
		return 0, malformedErrorf("frame size of %d bytes is too small for a request header", n)
	}
	if int(n) > limit {
		return 0, malformedErrorf("frame size of %d bytes exceeds socket.request.max.bytes (%d)", n, limit)
	}
	return int(n), nil
}

// toUnexpectedEOF converts io.EOF to io.ErrUnexpectedEOF.
func toUnexpectedEOF(err error) error {
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}

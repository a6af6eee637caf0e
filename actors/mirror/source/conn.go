package source

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
)

// Most responses, such as those to handshakes and offset lookups, grow only with their request. They
// may have baseResponseBytes, plus responseFactor times the size of the request. Fetches and lists
// have their own limits.
const (
	baseResponseBytes = 64 << 10
	responseFactor    = 4
)

// maxInventoryBytes limits the lists that are decoded without validation.
const maxInventoryBytes = 1 << 20

// checkedConn rejects the responses for which franz-go would allocate excessive memory. It works
// below the client, which also sends requests on its own. Each Write must contain one request, and
// errors are permanent.
type checkedConn struct {
	net.Conn
	admitFetch func(bytes int) error // may be nil

	// The unread part of the current response is buffered, followed by rest.
	buffered bytes.Reader
	rest     io.LimitedReader

	mu      sync.Mutex
	pending []sentRequest
}

type sentRequest struct {
	key     kmsg.Key
	version int16
	bytes   int
}

func (r sentRequest) maxResponseBytes() int {
	switch {
	case r.key == kmsg.Fetch, r.key == kmsg.DescribeLogDirs:
		return maxResponseBytes // Fetch validates its response, and only the CLI sends the other request.
	case r.key == kmsg.DescribeUserSCRAMCredentials, r.key == kmsg.DescribeClientQuotas,
		r.key == kmsg.ListConfigResources, r.key == kmsg.DescribeShareGroupOffsets:
		return maxInventoryBytes
	case protocol.IsListResponse(r.key):
		return protocol.MaxControlBytes
	}
	return baseResponseBytes + responseFactor*r.bytes
}

func (c *checkedConn) Write(p []byte) (int, error) {
	var header [8]byte // size, API key and version
	copy(header[:], p)

	c.mu.Lock()
	c.pending = append(c.pending, sentRequest{
		key:     kmsg.Key(binary.BigEndian.Uint16(header[4:])),
		version: int16(binary.BigEndian.Uint16(header[6:])),
		bytes:   len(p),
	})
	c.mu.Unlock()

	return c.Conn.Write(p)
}

func (c *checkedConn) Read(p []byte) (int, error) {
	if c.buffered.Len() == 0 {
		if c.rest.N > 0 {
			return c.rest.Read(p)
		}
		if err := c.beginResponse(); err != nil {
			return 0, err
		}
	}

	n, err := c.buffered.Read(p)
	if c.buffered.Len() == 0 {
		c.buffered.Reset(nil) // An idle connection must not retain the response.
	}
	return n, err
}

func (c *checkedConn) nextRequest() (sentRequest, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()

	if len(c.pending) == 0 {
		return sentRequest{}, false
	}
	r := c.pending[0]
	c.pending = c.pending[1:]
	return r, true
}

// beginResponse reads the size of the next response, and its body if it requires validation.
func (c *checkedConn) beginResponse() error {
	frame := make([]byte, 4)
	if _, err := io.ReadFull(c.Conn, frame); err != nil {
		return err
	}
	size := int64(binary.BigEndian.Uint32(frame))

	switch r, ok := c.nextRequest(); {
	case !ok:
		return errors.New("the broker sent a response without a request")
	case size > int64(r.maxResponseBytes()) && r.key == kmsg.ApiVersions:
		return errors.New("the response is not a Kafka handshake: check the port and the TLS settings")
	case size > int64(r.maxResponseBytes()):
		return fmt.Errorf("the %s response has %d bytes, exceeding the limit of %d", r.key.Name(), size,
			r.maxResponseBytes())
	case r.key == kmsg.Fetch && c.admitFetch != nil:
		if err := c.admitFetch(int(size)); err != nil {
			return err
		}
	case protocol.IsListResponse(r.key):
		frame = append(frame, make([]byte, size)...)
		size = 0 // The whole response is buffered.
		if _, err := io.ReadFull(c.Conn, frame[4:]); err != nil {
			return err
		}
		if err := protocol.CheckListResponse(r.key, r.version, frame[4:]); err != nil {
			return fmt.Errorf("invalid %s response: %w", r.key.Name(), err)
		}
	}

	c.buffered.Reset(frame)
	c.rest = io.LimitedReader{R: c.Conn, N: size}
	return nil
}

package console

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/actors/internal/reqmem"
)

// minPageMemoryBytes is the lower bound of Options.PageMemoryBytes. It suffices for a page that
// shows the offsets and sizes of 10,000 partitions.
const minPageMemoryBytes = 64 << 20

// tooLargeText describes adminclient.ErrTooLarge.
const tooLargeText = "the data exceeds the memory limit of a console page; use the troupe command to view it"

func isTooLarge(err error) bool { return adminclient.HasCause(err, adminclient.ErrTooLarge) }

// decodingFactor returns the estimated memory for each byte of a response: its buffer, the kmsg
// structures, and the maps into which kadm copies them.
func decodingFactor(key kmsg.Key) int64 {
	switch key {
	case kmsg.DescribeGroups:
		// Members supply their subscriptions and assignments as opaque bytes. kmsg allocates 40 bytes
		// for each topic that they declare, and requires only one byte of input for it.
		return 48
	case kmsg.ConsumerGroupDescribe, kmsg.ShareGroupDescribe, kmsg.StreamsGroupDescribe,
		kmsg.OffsetFetch, kmsg.DescribeShareGroupOffsets, kmsg.DescribeACLs:
		return 16 // clients can create many very short elements
	}
	return 8
}

// responseBudget charges the Kafka responses of one HTTP request to its request memory, and limits
// their total. It is safe for concurrent use.
type responseBudget struct {
	account context.Context // the context of the HTTP request
	maxWait time.Duration
	limit   int64

	mu   sync.Mutex
	used int64
}

// reserve waits for n bytes of request memory. It returns adminclient.ErrTooLarge, and charges
// nothing, if they would exceed the limit.
func (b *responseBudget) reserve(n int64) error {
	if n > b.limit-b.usedBytes() {
		return adminclient.ErrTooLarge
	}

	ctx, cancel := context.WithTimeout(b.account, b.maxWait)
	defer cancel()
	release, err := reqmem.Reserve(ctx, n)
	if err != nil {
		return err
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	if n > b.limit-b.used { // another response arrived during the wait
		release()
		return adminclient.ErrTooLarge
	}
	b.used += n
	return nil
}

func (b *responseBudget) usedBytes() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.used
}

// releaseTo undoes the reservations since usedBytes returned mark. The caller must have discarded
// their data.
func (b *responseBudget) releaseTo(mark int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	reqmem.Adjust(b.account, mark-b.used)
	b.used = mark
}

// meteredConn charges each Kafka response before franz-go allocates memory for it. It works below
// the client, so that no page can omit the charge, and the client's own requests are included.
//
// Each Write must contain one request. After an error, franz-go closes the connection and repeats
// the other requests that were in flight.
type meteredConn struct {
	net.Conn
	currentBudget func() *responseBudget // returns the budget for a request that is sent now

	// Only Read uses the following fields.
	header      []byte // unread part of the current response's size
	bodyBytes   int64  // size of its unread body
	latestFetch fetchCharge

	mu      sync.Mutex
	pending []sentRequest
}

type sentRequest struct {
	key    kmsg.Key
	budget *responseBudget
}

// fetchCharge is the request memory of a Fetch response.
type fetchCharge struct {
	account context.Context
	bytes   int64
}

// Write implements net.Conn.
func (c *meteredConn) Write(p []byte) (int, error) {
	var header [6]byte // size and API key
	copy(header[:], p)
	request := sentRequest{key: kmsg.Key(binary.BigEndian.Uint16(header[4:])), budget: c.currentBudget()}

	c.mu.Lock()
	c.pending = append(c.pending, request)
	c.mu.Unlock()

	return c.Conn.Write(p)
}

// Read implements net.Conn.
func (c *meteredConn) Read(p []byte) (int, error) {
	if len(c.header) == 0 && c.bodyBytes == 0 {
		if err := c.beginResponse(); err != nil {
			return 0, err
		}
	}

	if len(c.header) > 0 {
		n := copy(p, c.header)
		c.header = c.header[n:]
		return n, nil
	}

	n, err := c.Conn.Read(p[:min(int64(len(p)), c.bodyBytes)])
	c.bodyBytes -= int64(n)
	return n, err
}

// beginResponse reads the size of the next response and charges it.
func (c *meteredConn) beginResponse() error {
	header := make([]byte, 4)
	if _, err := io.ReadFull(c.Conn, header); err != nil {
		return err
	}
	size := int64(binary.BigEndian.Uint32(header))

	request, ok := c.nextRequest()
	if !ok {
		return errors.New("the broker sent a response without a request")
	}

	if request.key == kmsg.Fetch {
		c.chargeFetch(request.budget.account, size)
	} else if err := request.budget.reserve(size * decodingFactor(request.key)); err != nil {
		return fmt.Errorf("read %s response of %d bytes: %w", request.key.Name(), size, err)
	}

	c.header, c.bodyBytes = header, size
	return nil
}

func (c *meteredConn) nextRequest() (sentRequest, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()

	if len(c.pending) == 0 {
		return sentRequest{}, false
	}
	request := c.pending[0]
	c.pending[0] = sentRequest{} // an idle connection must not retain the HTTP request
	c.pending = c.pending[1:]
	return request, true
}

// chargeFetch replaces the charge for the connection's previous Fetch response. A scan reads more
// than the limit of a page, one step at a time. It has already waited for the expected size of the
// step, but a single batch can be much larger.
func (c *meteredConn) chargeFetch(account context.Context, size int64) {
	if previous := c.latestFetch; previous.bytes > 0 {
		reqmem.Adjust(previous.account, -previous.bytes)
	}

	reqmem.Adjust(account, size)
	c.latestFetch = fetchCharge{account: account, bytes: size}
}

package server

import (
	"encoding/binary"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/fairshare"
)

// A small request can have a response of megabytes, such as all topics or all offsets of a group.
// Responses are sent in request order, so hundreds could accumulate after a long poll. These
// completed but blocked responses are the backlog. Kafka avoids it by processing one request per
// connection at a time. Troupe processes requests concurrently, but stops reading at
// maxConnBacklogBytes of backlog or maxLargeResponses potentially large responses.
//
// The backlog of all connections is limited to 1/backlogDivisor of the response memory. At that
// limit, a request waits until its predecessors finish, as in Kafka, or until memory is freed by
// expediting the largest backlogs (see expedite.go).
const (
	maxConnBacklogBytes = 1 << 20
	maxLargeResponses   = 4
	backlogDivisor      = 4
	// backlogRetryInterval is the interval at which a blocked reader retries its reservation.
	backlogRetryInterval = 50 * time.Millisecond
)

// backlogBudget limits the memory of responses queued after unsent responses, across all
// connections.
type backlogBudget struct {
	limit     int64
	bytes     atomic.Int64 // copy of usage.Total(), readable without mu
	lastCheck atomic.Int64 // latency.Timestamp of the last scan for the largest backlogs
	fullSince atomic.Int64 // latency.Timestamp since which the budget has been continuously full

	mu    sync.Mutex
	usage fairshare.Usage
}

// isUnderPressure reports whether more than half of the budget is in use.
func (b *backlogBudget) isUnderPressure() bool { return b.bytes.Load() > b.limit/2 }

// reserve acquires n bytes for t and reports whether they fit. For n == 0, it reports whether any
// capacity remains.
func (b *backlogBudget) reserve(t fairshare.Tenant, n int64) bool {
	if n == 0 && b.bytes.Load() < b.limit {
		return true
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	if b.usage.Load(t, b.limit)+max(n, 1) > b.limit {
		return false
	}

	b.usage.Add(t, n)
	b.bytes.Add(n)
	return true
}

// isOverflowing reports whether t's load exceeds twice the limit. Reservations cannot cause that.
func (b *backlogBudget) isOverflowing(t fairshare.Tenant) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.usage.Load(t, b.limit) > 2*b.limit
}

// add charges n bytes to t regardless of the limit. A negative value releases memory.
func (b *backlogBudget) add(t fairshare.Tenant, n int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.usage.Add(t, n)
	b.bytes.Add(n)
}

// connBacklog tracks one connection's use of the backlogBudget.
type connBacklog struct {
	bytes atomic.Int64 // size of responses completed before their predecessors were sent
	// reserved is the number of bytes reserved for responses not yet built.
	reserved atomic.Int64
	// largeResponses counts in-flight requests with potentially large asynchronous responses.
	largeResponses atomic.Int64
}

// isFull reports whether the reader must pause.
func (b *connBacklog) isFull() bool {
	return b.bytes.Load() >= maxConnBacklogBytes || b.largeResponses.Load() >= maxLargeResponses
}

// totalBytes returns the connection's used and reserved backlog bytes.
func (b *connBacklog) totalBytes() int64 { return b.bytes.Load() + b.reserved.Load() }

// mayHaveLargeResponse marks the API keys whose responses can be built asynchronously and be much
// larger than the request. It excludes ListOffsets, whose response is proportional to the request.
var mayHaveLargeResponse = func() (all [kmsg.MaxKey + 1]bool) {
	for key := range all {
		name := kmsg.NameForKey(int16(key))
		all[key] = strings.Contains(name, "Describe") || strings.HasPrefix(name, "List")
	}

	all[kmsg.ListOffsets] = false
	all[kmsg.Metadata] = true
	all[kmsg.OffsetFetch] = true
	all[kmsg.CreateTopics] = true
	return all
}()

// reserveBacklog blocks until the backlog budget has capacity for the next request or no earlier
// request is pending. For a potentially large response, it reserves maxConnBacklogBytes until the
// response is built or reaches the head of the queue. Otherwise every connection could start such a
// response concurrently.
func (c *conn) reserveBacklog(grant *requestGrant) error {
	if c.waiting.Load() == 0 {
		return nil
	}

	head, err := c.in.Peek(sizePrefixBytes + apiKeyBytes)
	if err != nil {
		return wrapIncomplete(err)
	}

	key := binary.BigEndian.Uint16(head[sizePrefixBytes:])
	reservation := int64(0)
	if int(key) < len(mayHaveLargeResponse) && mayHaveLargeResponse[key] {
		reservation = maxConnBacklogBytes
	}

	for c.waiting.Load() > 0 {
		if c.server.backlogBudget.reserve(grant.tenant, reservation) {
			grant.reserved = reservation
			return nil
		}

		// Other connections do not wake this reader when they free backlog memory, so it also
		// polls.
		select {
		case <-c.readerWakeup:
		case <-time.After(backlogRetryInterval):
			c.server.reclaimBacklog()
		case <-c.closed:
			return errStopped
		case <-c.server.stopping:
			return errStopped
		}
	}
	return nil
}

// trackRequest transfers the backlog reservation to p and counts it, before the handler runs.
func (b *connBacklog) trackRequest(p *Pending, key int16) {
	p.mayBeLarge = mayHaveLargeResponse[key]
	if p.mayBeLarge {
		b.largeResponses.Add(1)
	}

	if n := p.requestGrant.reserved; n != 0 {
		p.requestGrant.reserved = 0
		p.reserved.Store(n)
		b.reserved.Add(n)
	}
}

// unreserve clears and returns p's reserved bytes, which the caller must return to the
// backlogBudget. If the writer and the resolver race, only the first receives them.
func (p *Pending) unreserve() int64 {
	n := p.reserved.Swap(0)
	if n != 0 {
		p.conn.backlog.reserved.Add(-n)
	}
	return n
}

// addToBacklog replaces p's reservation with the size of its response, which must wait for earlier
// responses. Such a response contains no records, because fetches are served in order (see
// responseBudget). It discards a response that overflows the backlog.
func (p *Pending) addToBacklog() {
	if p.response != nil {
		p.backlogBytes = int64(protocol.ResponseMemoryBytes(p.response))
	}
	if p.overflowsBacklog() {
		p.response = nil
		p.rejectErr = errBacklogOverflow
		p.backlogBytes = 0
	}

	p.conn.backlog.bytes.Add(p.backlogBytes)
	if n := p.backlogBytes - p.unreserve(); n != 0 {
		p.conn.server.backlogBudget.add(p.requestGrant.tenant, n)
	}
}

var errBacklogOverflow = errors.New("its large response would wait for earlier responses, but the memory for " +
	"queued responses is exhausted; send large requests without pipelining, or raise the memory setting")

// overflowsBacklog reports whether p's response must not be queued. reserveBacklog admits a request
// before the size of its response is known. Many connections could therefore be admitted at once,
// and then each queue a response that echoes a huge request. Healthy clients also receive large
// responses, but those far exceed their requests.
func (p *Pending) overflowsBacklog() bool {
	if p.backlogBytes <= maxConnBacklogBytes {
		return false
	}

	echoesRequest := p.backlogBytes <= 2*p.requestGrant.heldBytes()
	return echoesRequest && p.conn.server.backlogBudget.isOverflowing(p.requestGrant.tenant)
}

// removeFromBacklog releases p's backlog usage after its response is sent or discarded.
func (c *conn) removeFromBacklog(p *Pending) {
	if p.backlogBytes != 0 {
		c.backlog.bytes.Add(-p.backlogBytes)
		c.server.backlogBudget.add(p.requestGrant.tenant, -p.backlogBytes)
	}
	if p.mayBeLarge {
		c.backlog.largeResponses.Add(-1)
	}
}

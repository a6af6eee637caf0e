package server

import (
	"net"

	"github.com/troupe-mq/troupe/actors/monitoring/latency"
)

// freeHandshakeBytes is the amount of TLS handshake data that is exempt from memory accounting. It
// covers most handshakes, including client certificates.
const freeHandshakeBytes = 8 << 10

// handshakeConn wraps the socket below TLS to account for handshake memory. TLS buffers up to 256
// KiB of an incomplete message on each of possibly thousands of connections, so data beyond
// freeHandshakeBytes is charged to the pre-authentication budget. It is owned by the reader
// goroutine.
type handshakeConn struct {
	net.Conn
	owner    *conn
	received int
	grant    *requestGrant     // nil until freeHandshakeBytes is exceeded
	finished bool              // the handshake has ended
	lastRead latency.Timestamp // when the last Read returned, 0 before the first
}

// Read implements net.Conn.
func (c *handshakeConn) Read(b []byte) (int, error) {
	if c.finished {
		return c.Conn.Read(b)
	}

	c.markIdle()
	n, err := c.Conn.Read(b)
	c.lastRead = latency.Now()
	if n == 0 {
		return n, err
	}
	c.owner.reading.Store(true) // the server is now processing

	c.received += n
	excess := min(c.received-freeHandshakeBytes, n)
	if excess <= 0 {
		return n, err
	}

	if c.grant == nil {
		c.grant = &requestGrant{
			budget: c.owner.server.preauthBudget, tenant: c.owner.tenant, onTooSlow: c.owner.closeSlow,
		}
		c.grant.budget.beginReceive(c.grant)
	}
	c.grant.received.Add(int64(excess))
	if acquireErr := c.owner.acquireMemory(c.grant, excess); acquireErr != nil {
		return 0, acquireErr
	}
	return n, err
}

// markIdle records that the server is waiting for data. Only server processing time counts as
// activity. Otherwise a client could avoid eviction by trickling bytes.
func (c *handshakeConn) markIdle() {
	if c.lastRead == 0 {
		c.owner.markIdle()
		return
	}
	c.owner.lastUsed.Add(int64(c.lastRead.NanosUntil(latency.Now())))
	c.owner.reading.Store(false)
}

// finish releases the handshake's memory, whether or not it succeeded.
func (c *handshakeConn) finish() {
	c.finished = true
	c.owner.markIdle()
	if c.grant != nil {
		c.grant.release()
		c.grant = nil
	}
}

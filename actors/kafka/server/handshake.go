package server

import (
	"net"

	"github.com/troupe-mq/troupe/actors/instrument/latency"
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
func (s *handshakeConn) Read(b []byte) (int, error) {
	if s.finished {
		return s.Conn.Read(b)
	}
	s.markIdle()
	n, err := s.Conn.Read(b)
	s.lastRead = latency.Now()
	if n == 0 {
		return n, err
	}
	s.owner.reading.Store(true) // the server is now processing
	s.received += n
	excess := min(s.received-freeHandshakeBytes, n)
	if excess <= 0 {
		return n, err
	}
	if s.grant == nil {
		s.grant = &requestGrant{
			budget: s.owner.server.preauthBudget, tenant: s.owner.tenant, onTooSlow: s.owner.closeSlow,
		}
		s.grant.budget.beginReceive(s.grant)
	}
	s.grant.received.Add(int64(excess))
	if acquireErr := s.owner.acquireMemory(s.grant, excess); acquireErr != nil {
		return 0, acquireErr
	}
	return n, err
}

// markIdle records that the server is waiting for data. Only server processing time counts as
// activity. Otherwise a client could avoid eviction by trickling bytes.
func (s *handshakeConn) markIdle() {
	if s.lastRead == 0 {
		s.owner.markIdle()
		return
	}
	s.owner.lastUsed.Add(int64(s.lastRead.NanosUntil(latency.Now())))
	s.owner.reading.Store(false)
}

// finish releases the handshake's memory, whether or not it succeeded.
func (s *handshakeConn) finish() {
	s.finished = true
	s.owner.markIdle()
	if s.grant != nil {
		s.grant.release()
		s.grant = nil
	}
}

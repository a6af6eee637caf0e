package server

import (
	"net"

	"github.com/troupe-mq/troupe/actors/instrument/latency"
)

// littleHandshake is what the client of a connection may send for its TLS handshake without being
// counted: all that most send, certificates among it.
const littleHandshake = 8 << 10

// shaking is a connection below TLS. TLS keeps up to 256 KiB of a message until it is there as a
// whole, and thousands may have begun one. So what goes beyond littleHandshake counts as other
// bytes do of those who have not proved who they are. It belongs to the connection's reader.
type shaking struct {
	net.Conn
	of   *conn
	came int
	held *claim            // nil while nothing is counted
	over bool              // the handshake is
	at   latency.Timestamp // when the last Read returned, 0 before the first
}

// Read implements net.Conn.
func (s *shaking) Read(b []byte) (int, error) {
	if s.over {
		return s.Conn.Read(b)
	}
	s.rests()
	n, err := s.Conn.Read(b)
	s.at = latency.Now()
	if n == 0 {
		return n, err
	}
	s.of.reading.Store(true) // it is the server's turn
	s.came += n
	beyond := min(s.came-littleHandshake, n)
	if beyond <= 0 {
		return n, err
	}
	if s.held == nil {
		s.held = &claim{budget: s.of.server.strangersBudget, slow: s.of.closeSlow}
		s.held.budget.begin(s.held)
	}
	s.held.arrived.Add(int64(beyond))
	if takes := s.of.take(s.held, beyond); takes != nil {
		return 0, takes
	}
	return n, err
}

// rests notes that the server waits for more. Only the time that the server took counts as use:
// else who sends a byte now and then would keep its place from those who log in.
func (s *shaking) rests() {
	if s.at == 0 {
		s.of.rests()
		return
	}
	s.of.used.Add(int64(s.at.NanosUntil(latency.Now())))
	s.of.reading.Store(false)
}

// end gives back what the handshake took, however it ended.
func (s *shaking) end() {
	s.over = true
	s.of.rests()
	if s.held != nil {
		s.held.giveBack()
		s.held = nil
	}
}

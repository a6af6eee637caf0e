package server

import "time"

const (
	// revocationInterval is the time between scans for revoked connections. Access ends
	// without this delay, because every request and every long poll response is also checked.
	revocationInterval = time.Second
	// maxRevocationScans limits the scans that a revoked connection survives while it awaits
	// responses. Clients thus learn the outcome of their changes, including their own deletion.
	maxRevocationScans = 5
)

// canRevoke reports whether l can have sessions that are revoked.
func (s *Server) canRevoke(l Listener) bool {
	secured := s.options.Security.Listener(l.Name)
	return secured != nil && (secured.Protocol.SASL() || secured.Protocol.TLS())
}

// watchRevocations calls closeRevoked periodically until the server stops.
func (s *Server) watchRevocations() {
	ticker := time.NewTicker(revocationInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			s.closeRevoked()
		case <-s.stopping:
			return
		}
	}
}

// closeRevoked closes the connections whose user, delegation token or CA no longer exists.
func (s *Server) closeRevoked() {
	for _, c := range s.openConns() {
		err := c.state.Session.CheckRevoked()
		if err == nil {
			continue
		}

		scans := c.revocationScans.Add(1)
		if c.waiting.Load() == 0 || c.polling.Load() || scans > maxRevocationScans {
			c.logRevocation(err)
			c.close()
		}
	}
}

func (c *conn) logRevocation(cause error) {
	c.server.metrics.closedOnError.Add(1)
	c.server.log.warn("closed client connection: credentials were revoked",
		"client", c.nc.RemoteAddr(), "listener", c.listener, "error", cause)
}

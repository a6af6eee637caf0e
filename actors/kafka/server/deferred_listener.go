package server

// deferredListener is a listener that no client can log in to until the OAuth signing keys arrive.
// Its port is closed meanwhile, as on a stopped node. Accepting and closing connections would pass
// a load balancer's health check, and kafka-python backs off only after a failed connect.
type deferredListener struct {
	name, address string
	keys          <-chan struct{} // closed when the keys have arrived
}

// acceptDeferred opens the port of l once it has its keys, and then accepts connections until the
// server stops.
func (s *Server) acceptDeferred(l deferredListener) {
	select {
	case <-l.keys:
	case <-s.stopping:
		return
	}

	ln, err := s.listen(l.name, l.address)
	if err != nil {
		s.options.Fatal(err)
		return
	}

	s.startGoroutine(&s.running, func() { s.accept(l.name, ln) })
	<-s.stopping
	_ = ln.Close() // ends accept
}

package httpapi

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"time"

	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/actors/security/preauth"
	"github.com/troupe-mq/troupe/actors/web/internal/httplimit"
	"github.com/troupe-mq/troupe/storage/panics"
)

// Server is a node's HTTP server. Create it with Listen and start it with Serve.
type Server struct {
	listener *limitedListener
	http     http.Server
	cancel   context.CancelFunc // cancels in-flight requests
	done     chan struct{}      // closed when serving stops
	err      error              // nil after Close; set before done is closed
}

// closeGrace is the maximum time that Close waits for in-flight requests.
const closeGrace = time.Second

// Listen binds address (host:port); port 0 selects a free port. Connections cannot use the file
// descriptors reserved for the store.
func Listen(address string, log *slog.Logger) (*Server, error) {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return nil, fmt.Errorf("listen for HTTP on %s: %w", address, err)
	}

	ctx, cancel := context.WithCancel(context.Background())
	s := &Server{
		listener: &limitedListener{
			Listener: server.LimitDescriptors(l),
			limiter:  preauth.NewLimiter[*limitedConn](maxConnections),
		},
		cancel: cancel,
		done:   make(chan struct{}),
	}

	s.http.ReadHeaderTimeout = httplimit.ReadTimeout
	s.http.IdleTimeout = idleTimeout
	s.http.MaxHeaderBytes = maxHeaderBytes
	s.http.BaseContext = func(net.Listener) context.Context { return ctx }
	s.http.ErrorLog = slog.NewLogLogger(&serverLogHandler{Handler: log.Handler()}, slog.LevelWarn)

	return s, nil
}

// Address returns the bound address.
func (s *Server) Address() net.Addr { return s.listener.Addr() }

// AcceptProxies applies server.AcceptProxies to the listener. It must be called before Serve.
func (s *Server) AcceptProxies(proxies []netip.Prefix, log *slog.Logger) {
	s.listener.Listener = server.AcceptProxies(s.listener.Listener, proxies, log)
}

// Serve serves requests in a new goroutine until Close. It uses TLS if tlsConfig is not nil.
func (s *Server) Serve(h http.Handler, tlsConfig *tls.Config, memory server.HTTPMemory) {
	s.ServeStreaming(bufferRequestBody(h), tlsConfig, memory)
}

// ServeStreaming is like Serve, but h must read request bodies with httplimit.ReadBody.
func (s *Server) ServeStreaming(h http.Handler, tlsConfig *tls.Config, memory server.HTTPMemory) {
	s.http.Handler = chargeRequests(h, memory.Requests)
	s.http.ConnState = releaseWhenIdle
	s.http.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		return c.(*meteredConn).openAccount(ctx, memory.Login)
	}

	if tlsConfig != nil {
		s.listener.tls = tlsConfig
		s.listener.log = s.http.ErrorLog
		s.listener.handshakes = preauth.NewFairSemaphore(preauth.HalfCPUs())
	}

	finish := func(err error) {
		if !errors.Is(err, http.ErrServerClosed) {
			s.err = fmt.Errorf("serve HTTP on %s: %w", s.listener.Addr(), err)
		}
		close(s.done)
	}
	panics.Go("HTTP server", finish, func() { finish(s.http.Serve(s.listener)) })
}

// Done returns a channel that is closed when the server stops.
func (s *Server) Done() <-chan struct{} { return s.done }

// Err returns the error that stopped the server, or nil after Close. Call it only after Done is
// closed.
func (s *Server) Err() error { return s.err }

// Close cancels in-flight requests, waits up to closeGrace for them and stops the server. Call it
// only once.
func (s *Server) Close() error {
	s.cancel()
	if s.http.Handler == nil { // Serve was never called
		return s.listener.Close()
	}

	ctx, cancel := context.WithTimeout(context.Background(), closeGrace)
	defer cancel()
	err := s.http.Shutdown(ctx)
	if errors.Is(err, context.DeadlineExceeded) {
		err = s.http.Close()
	}

	<-s.done
	return err
}

package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/troupe-mq/troupe/actors/monitoring/inflight"
	"github.com/troupe-mq/troupe/actors/monitoring/latency"
	"github.com/troupe-mq/troupe/actors/monitoring/logthrottle"
	"github.com/troupe-mq/troupe/actors/monitoring/tracing"
	"github.com/troupe-mq/troupe/actors/monitoring/traffic"
	"github.com/troupe-mq/troupe/actors/security/authn"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/actors/security/preauth"
	"github.com/troupe-mq/troupe/protocol/memshare"
	"github.com/troupe-mq/troupe/storage/panics"
)

// Listener is a named address that accepts client connections.
type Listener struct {
	Name   string // e.g. PLAINTEXT
	Listen string // host:port
}

// Options configures a Server. Zero values select the defaults.
type Options struct {
	Listeners       []Listener
	Handler         Handler
	Logger          *slog.Logger
	Fatal           func(error)     // receives any panic of the server or the Handler; if nil, the panic continues
	Security        *authn.Security // TLS and authentication settings; nil disables both
	MaxRequestBytes int             // maximum request size (socket.request.max.bytes); default 100 MiB
	// InFlightBytes limits the node's in-flight request memory (queued.max.request.bytes). The
	// default is 512 MiB.
	InFlightBytes int64
	// ConnectionBytes limits a connection's in-flight request memory, and can be exceeded by one
	// request. The default is 32 MiB.
	ConnectionBytes int64
	// ResponseBytes limits the memory of fetched records not yet sent. The default is 512 MiB.
	// It also determines memshare.Descriptions.
	ResponseBytes      int64
	MaxPending         int // maximum pending responses per connection; default 256
	MaxConnections     int // default 100,000
	MaxPerAddress      int // maximum connections per IP address; default MaxConnections
	MaxUnauthenticated int // maximum unauthenticated connections; default 4,096
	// ConnectionLimits, if set, replaces MaxConnections and MaxPerAddress. It is called for every new
	// connection, so the limits can change at run time.
	ConnectionLimits func(from netip.Addr) ConnectionLimits
	// ListenerLimits, if set, is also called for every new connection.
	ListenerLimits func(listener string) ListenerLimits
	// Descriptors is the open file limit, part of which is reserved for storage. It defaults to the
	// OS limit.
	Descriptors int
	// IdleTimeout closes inactive connections (connections.max.idle.ms). The default is 10 minutes,
	// and a negative value disables it.
	IdleTimeout time.Duration
	// AddOffsetsIdleTimeout limits IdleTimeout after an AddOffsetsToTxn request. The default is 5
	// seconds.
	AddOffsetsIdleTimeout time.Duration
	// LoginTimeout limits the time to authenticate. The default is 30 seconds.
	LoginTimeout time.Duration
	// MinIdleTime is the idle time after which a connection can be evicted at the connection limit.
	// The default is 1 second.
	MinIdleTime time.Duration
	// StallTimeout limits the stall.Lag of a request or a response. The default is 30 seconds.
	StallTimeout time.Duration
	// PressureTimeout replaces StallTimeout for writes while the response budget is mostly used. The
	// default is 5 seconds.
	PressureTimeout time.Duration
	// SlowCheckInterval is the time that a request waits for memory between checks that close slow
	// senders. The default is 500 ms.
	SlowCheckInterval time.Duration
	// IsAdmin, if set, reports whether a principal may use the administrative reserve of shared pools.
	IsAdmin func(authz.Principal) bool
	// DiskBacklogged, if set, reports whether too many records await the disk to accept more.
	DiskBacklogged func() bool
	// DiskSaturated, if set, reports whether enough records await the disk to keep it busy.
	DiskSaturated func() bool
	// Overloaded, if set, reports whether the node lacks the CPU time for more Produce requests.
	Overloaded func() bool
	// AllowConnection, if set, reports whether an IP address may open another connection, and
	// charges it to the address's quota.
	AllowConnection func(netip.Addr) bool
	CloseGrace      time.Duration      // time that Close waits for pending responses; default 1 s
	Tracer          *tracing.Tracer    // nil while tracing is off
	Traffic         *traffic.Table     // counts the requests of each client; may be nil
	Counters        *inflight.Counters // in-flight counters; may be nil
	Stages          *latency.Recorder  // records Produce latency by stage; may be nil
}

// ConnectionLimits contains the limits that apply to a new connection.
type ConnectionLimits struct {
	Total      int
	PerAddress int // 0 blocks the address
	listener   int // from ListenerLimits
}

func (o *Options) connectionLimits(from netip.Addr) ConnectionLimits {
	if o.ConnectionLimits != nil {
		return o.ConnectionLimits(from)
	}
	return ConnectionLimits{Total: o.MaxConnections, PerAddress: o.MaxPerAddress}
}

func (o *Options) setDefaults() {
	if o.MaxRequestBytes == 0 {
		o.MaxRequestBytes = 100 << 20
	}
	if o.InFlightBytes <= 0 {
		o.InFlightBytes = 512 << 20
	}
	if o.ConnectionBytes <= 0 {
		o.ConnectionBytes = 32 << 20
	}
	if o.ResponseBytes <= 0 {
		o.ResponseBytes = 512 << 20
	}

	if o.MaxPending == 0 {
		o.MaxPending = 256
	}
	if o.MaxConnections == 0 {
		o.MaxConnections = 100_000
	}
	if o.MaxPerAddress <= 0 {
		o.MaxPerAddress = o.MaxConnections
	}
	if o.MaxUnauthenticated <= 0 {
		o.MaxUnauthenticated = defaultMaxUnauthenticated
	}

	if o.Descriptors <= 0 {
		o.Descriptors = descriptorLimit()
	}
	o.setDefaultTimeouts()
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
}

// setDefaultTimeouts applies the defaults for unset durations.
func (o *Options) setDefaultTimeouts() {
	if o.IdleTimeout == 0 {
		o.IdleTimeout = 10 * time.Minute
	}
	if o.AddOffsetsIdleTimeout <= 0 {
		o.AddOffsetsIdleTimeout = 5 * time.Second
	}
	if o.LoginTimeout <= 0 {
		o.LoginTimeout = defaultLoginTimeout
	}
	if o.MinIdleTime <= 0 {
		o.MinIdleTime = defaultMinIdleTime
	}
	if o.StallTimeout <= 0 {
		o.StallTimeout = 30 * time.Second
	}
	if o.PressureTimeout <= 0 {
		o.PressureTimeout = min(5*time.Second, o.StallTimeout)
	}
	if o.SlowCheckInterval <= 0 {
		o.SlowCheckInterval = 500 * time.Millisecond
	}
	if o.CloseGrace == 0 {
		o.CloseGrace = time.Second
	}
}

// reserveDivisor sets the reserve for small requests to InFlightBytes/reserveDivisor.
const reserveDivisor = 8

// guaranteedRequestBytes is the request memory that each principal can always use for small
// requests. It holds about a hundred heartbeats.
const guaranteedRequestBytes = 16 << 10

// Server accepts client connections and dispatches their requests to a Handler. Create it with
// Listen, then call Start.
type Server struct {
	options          Options
	log              *limitedLog
	wrongProtocolLog *limitedLog // logs clients that use the wrong protocol
	newFailureLog    *limitedLog // see loginFailureLog
	failedAddresses  logthrottle.Keyed
	budget           *requestBudget
	// preauthBudget limits the request memory of unauthenticated connections.
	preauthBudget     *requestBudget
	preauthConns      *preauth.Limiter[*conn]
	handshakes        *preauth.FairSemaphore // limits concurrent TLS handshake work
	responseBudget    *responseBudget
	descriptionBudget *requestBudget // see descriptions.go
	httpMemory        HTTPMemory
	metrics           serverMetrics
	listeners         []net.Listener
	deferred          []deferredListener // their entries in listeners are closed
	connectionRate    *rate.Limiter      // shared by all listeners
	lastConnID        atomic.Uint64      // most recently assigned connection ID
	stopping          chan struct{}      // closed when no more requests are read
	running           sync.WaitGroup     // acceptors, readers and writers
	// orphans tracks the cleanup of requests whose connection has closed. It ends when the handlers
	// finish, and Close does not wait for it.
	orphans sync.WaitGroup

	mu         sync.Mutex
	*connPool  // all connections
	byListener map[string]*connPool
	closed     bool
}

// keepAlive detects unreachable clients within about two minutes.
var keepAlive = net.ListenConfig{
	KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: time.Minute, Interval: 15 * time.Second, Count: 4},
}

// Listen binds all listeners. Clients that connect before Start wait.
func Listen(o Options) (*Server, error) {
	o.setDefaults()

	s := &Server{
		options:          o,
		log:              &limitedLog{log: o.Logger, interval: time.Second, maxLines: linesPerSecond},
		wrongProtocolLog: &limitedLog{log: o.Logger, interval: time.Minute, maxLines: wrongProtocolLinesPerMinute},
		newFailureLog:    &limitedLog{log: o.Logger, interval: time.Minute, maxLines: failedAddressesPerMinute},
		stopping:         make(chan struct{}),
		connPool:         newConnPool(o.MinIdleTime),
		byListener:       make(map[string]*connPool),
		connectionRate:   newConnectionRate(),
		responseBudget:   &responseBudget{limit: o.ResponseBytes, counters: o.Counters},
		budget: &requestBudget{
			limit:             o.InFlightBytes,
			reserve:           o.InFlightBytes / reserveDivisor,
			slowCheckInterval: o.SlowCheckInterval,
			guaranteed:        guaranteedRequestBytes,
			diskBacklogged:    o.DiskBacklogged,
			counters:          o.Counters,
		},
		preauthConns: preauth.NewLimiter[*conn](min(o.MaxUnauthenticated, o.MaxConnections)),
		descriptionBudget: &requestBudget{
			limit:             memshare.Descriptions.Given(memshare.Responses, o.ResponseBytes),
			slowCheckInterval: o.SlowCheckInterval,
			counters:          o.Counters,
		},
	}
	s.handshakes = preauth.NewFairSemaphore(preauth.HalfCPUs())
	s.preauthBudget = &requestBudget{
		limit:             preauthBudgetBytes,
		reserve:           preauthBudgetBytes / reserveDivisor,
		slowCheckInterval: o.SlowCheckInterval,
		counters:          o.Counters,
	}
	s.httpMemory = HTTPMemory{Login: s.preauthBudget.newHTTPBudget(), Requests: s.budget.newHTTPBudget()}

	for _, l := range o.Listeners {
		pendingKeys := o.Security.Listener(l.Name).PendingKeys()
		ln, err := s.listen(l.Name, l.Listen)
		if err != nil {
			return nil, errors.Join(err, s.Close())
		}
		if pendingKeys != nil {
			_ = ln.Close() // It has validated the address and assigned the port.
			s.deferred = append(s.deferred,
				deferredListener{name: l.Name, address: ln.Addr().String(), keys: pendingKeys})
		}
		s.listeners = append(s.listeners, ln)
	}
	return s, nil
}

// listen opens the port of the named listener.
func (s *Server) listen(name, address string) (net.Listener, error) {
	ln, err := keepAlive.Listen(context.Background(), "tcp", address)
	if err != nil {
		return nil, fmt.Errorf("listen for clients (%s) on %s: %w", name, address, err)
	}
	return AcceptProxies(ln, s.options.Security.Proxies(name), s.options.Logger), nil
}

// Addresses returns the bound addresses in the order of Options.Listeners.
func (s *Server) Addresses() []net.Addr {
	var all []net.Addr
	for _, l := range s.listeners {
		all = append(all, l.Addr())
	}
	return all
}

// Start begins accepting connections in the background.
func (s *Server) Start() {
	for i, l := range s.listeners {
		s.startGoroutine(&s.running, func() { s.accept(s.options.Listeners[i].Name, l) })
	}
	for _, l := range s.deferred {
		s.startGoroutine(&s.running, func() { s.acceptDeferred(l) })
	}
	if slices.ContainsFunc(s.options.Listeners, s.canRevoke) {
		s.startGoroutine(&s.running, s.watchRevocations)
	}
}

const componentName = "Kafka server"

// startGoroutine runs f in a goroutine of group and passes any panic to Options.Fatal.
func (s *Server) startGoroutine(group *sync.WaitGroup, f func()) {
	group.Go(panics.Guard(componentName, s.options.Fatal, f))
}

// acceptRetry is the pause after a failed accept.
const acceptRetry = 10 * time.Millisecond

func (s *Server) accept(name string, l net.Listener) {
	listenerRate := newConnectionRate()
	for {
		c, err := l.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // probably out of file descriptors, which can be temporary
			s.log.warn("failed to accept client connection", "error", err)
			s.pauseAccepting(acceptRetry)
			continue
		}
		// Rejected connections are not charged, so that a blocked address cannot delay other clients.
		if s.admitConn(name, c) {
			limits := s.options.listenerLimits(name)
			now := time.Now()
			listenerDelay := chargeConnection(listenerRate, limits.Rate, now)
			nodeDelay := chargeConnection(s.connectionRate, limits.NodeRate, now)
			s.pauseAccepting(max(listenerDelay, nodeDelay))
		}
	}
}

// admitConn starts the connection's goroutines, or closes it if a limit is exceeded.
func (s *Server) admitConn(listener string, nc net.Conn) (admitted bool) {
	c := s.newConn(listener, nc)
	c.setResetOnClose(true)

	limits := s.options.connectionLimits(c.state.From.Host)
	limits.listener = s.options.listenerLimits(listener).Connections
	evicted, reason := s.evictIfFull(c, limits)

	s.mu.Lock()
	if reason == "" {
		reason = s.checkCapacity(c, limits, evicted)
	}

	// The goroutines start with s.mu held. Close sets s.closed under the same mutex, so it either
	// stops and awaits this connection, or the connection is not admitted.
	if reason == "" && !s.closed {
		s.add(c)
		s.poolOf(c).add(c)
		s.metrics.accepted.Add(1)
		evictedLogin := s.registerLogin(c)
		s.startGoroutine(&s.running, c.readLoop)
		s.startGoroutine(&s.running, c.writeLoop)
		s.mu.Unlock()

		if evictedLogin != nil {
			s.evictLogin(evictedLogin)
		}
		return true
	}
	s.mu.Unlock()

	c.setResetOnClose(c.shouldReset())
	nc.Close()
	if reason != "" {
		s.metrics.rejected.Add(1)
		s.log.warn("rejected client connection: "+reason, "client", nc.RemoteAddr(), "listener", listener)
	}
	return false
}

// checkAddressLimits returns the reason why a per-address limit rejects c, or "". The caller must
// hold s.mu.
func (s *Server) checkAddressLimits(c *conn, limits ConnectionLimits) string {
	o := &s.options

	// max.connections.per.ip applies only if it is below the total. Otherwise, a single address
	// would reach both at once, and its connection would be rejected instead of evicting an idle
	// one.
	switch {
	case limits.PerAddress < limits.Total && s.connsByAddress[c.address] >= limits.PerAddress:
		return fmt.Sprintf("address has reached max.connections.per.ip (%d)", limits.PerAddress)
	case o.AllowConnection != nil && !o.AllowConnection(c.state.From.Host):
		return "address has exceeded its connection_creation_rate quota"
	}
	return ""
}

// checkCapacity returns the reason why a node or listener limit rejects c, or "". evicted indicates
// that a connection was closed to admit c. The caller must hold s.mu.
func (s *Server) checkCapacity(c *conn, limits ConnectionLimits, evicted bool) string {
	o := &s.options
	upperBound := maxClientDescriptor(o.Descriptors)
	maxDescriptor := upperBound
	if evicted { // the connection count is unchanged, regardless of the descriptor number
		maxDescriptor += descriptorSlack
	}

	switch {
	case len(s.poolOf(c).conns) >= limits.listener:
		return fmt.Sprintf("listener's max.connections (%d) reached and no idle connection can be evicted",
			limits.listener)
	case len(s.conns) >= limits.Total:
		return fmt.Sprintf("max.connections (%d) reached and no idle connection can be evicted", limits.Total)
	case upperBound > 0 && descriptorOf(c.raw) > maxDescriptor:
		return fmt.Sprintf("open file limit of %d nearly reached and the last %d descriptors are reserved for "+
			"storage: raise the limit (ulimit -n, LimitNOFILE), or lower max.connections",
			o.Descriptors, o.Descriptors-upperBound)
	}
	return ""
}

func (s *Server) removeConn(c *conn) {
	if c.state.Session != nil {
		s.preauthConns.Remove(c)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if _, known := s.conns[c]; !known {
		return
	}
	s.remove(c)
	s.poolOf(c).remove(c)
}

// Connections returns the number of open client connections.
func (s *Server) Connections() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.conns)
}

// isStopping reports whether shutdown has begun.
func (s *Server) isStopping() bool {
	select {
	case <-s.stopping:
		return true
	default:
		return false
	}
}

// Close stops accepting and reading, waits up to CloseGrace for pending responses and closes all
// connections. Connections in a long poll close immediately. No request is dispatched after
// Close returns. Outstanding requests may still be resolved, and their responses are discarded.
func (s *Server) Close() error {
	var errs []error
	for _, l := range s.listeners {
		if err := l.Close(); !errors.Is(err, net.ErrClosed) {
			errs = append(errs, err)
		}
	}

	s.mu.Lock()
	if !s.closed {
		close(s.stopping)
	}
	s.closed = true
	for c := range s.conns {
		c.stopReading()
	}
	s.mu.Unlock()

	for _, c := range s.openConns() {
		if c.polling.Load() {
			c.close()
		}
	}

	abandon := time.AfterFunc(s.options.CloseGrace, panics.Guard(componentName, s.options.Fatal, s.CloseConnections))
	s.running.Wait()
	abandon.Stop()
	return errors.Join(errs...)
}

// CloseConnections closes all connections immediately. The listeners remain open.
func (s *Server) CloseConnections() {
	for _, c := range s.openConns() {
		c.close()
	}
}

func (s *Server) openConns() []*conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.conns))
}

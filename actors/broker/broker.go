package broker

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/url"
	"runtime/pprof"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/actors/broker/startup"
	"github.com/troupe-mq/troupe/actors/monitoring/logqueue"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/actors/security/audit"
	"github.com/troupe-mq/troupe/actors/telemetry"
	"github.com/troupe-mq/troupe/actors/web/console"
	"github.com/troupe-mq/troupe/actors/web/httpapi"
	"github.com/troupe-mq/troupe/actors/web/httpauth"
	"github.com/troupe-mq/troupe/storage/panics"
)

// Broker is a running broker. Its methods are safe for concurrent use.
type Broker struct {
	config     Config
	hooks      hooks.Options
	nodeConfig node.Config
	isSecured  bool // see startup.Result
	logs       *logqueue.Queue
	telemetry  *telemetry.Telemetry // nil if neither HTTP nor OTLP export is configured
	node       *node.Node
	http       *httpapi.Server  // nil if HTTP is disabled
	registry   *httpapi.Server  // nil if the schema registry is disabled
	console    *console.Console // nil if the console is disabled
	// localToken is valid on both HTTP servers. It is nil if HTTP is disabled.
	localToken *httpauth.LocalToken
	// stopFollowing stops copying the histories of other nodes. It is nil without a console.
	stopFollowing func()

	started       chan struct{}         // closed when the fields above are set or Start has failed
	stopping      atomic.Bool           // set by the goroutine that performs the shutdown
	fatalReported atomic.Bool           // ensures that Config.OnFatal is called only once
	cause         atomic.Pointer[error] // first internal failure
	done          chan struct{}         // closed when shutdown has finished
	err           error                 // set before done is closed
}

// Start starts a broker and returns once its listeners are bound. Wait on [Broker.Ready] before
// connecting clients. The context applies only to startup, except that the broker's goroutines
// inherit its pprof labels. On failure, Start releases all resources that it acquired.
func Start(ctx context.Context, c Config) (*Broker, error) {
	b, err := newBroker(c)
	err = errors.Join(ctx.Err(), err)
	if err != nil {
		return nil, err
	}

	// A component can fail while Start is still setting the fields of b, so the failure handlers
	// wait for this channel before they use them.
	defer close(b.started)

	b.nodeConfig.ProfileLabels = profileLabels(ctx)
	b.captureEvents()
	for _, step := range []func() error{
		b.checkDirNotRejected, b.checkListeners, b.startTelemetry, b.bindRegistry, b.startNode, b.startHTTP,
		b.serveRegistry,
	} {
		if err := step(); err != nil {
			// Claim the shutdown, so that the handler of a fatal error does not close the
			// components again.
			b.stopping.Store(true)
			b.flushTelemetry(ctx)
			err = errors.Join(err, b.closeComponents())
			b.logs.Flush(ctx)
			return nil, err
		}
	}
	return b, nil
}

// profileLabels returns the pprof labels of ctx.
func profileLabels(ctx context.Context) pprof.LabelSet {
	var pairs []string
	pprof.ForLabels(ctx, func(key, value string) bool {
		pairs = append(pairs, key, value)
		return true
	})
	return pprof.Labels(pairs...)
}

// startTelemetry creates the telemetry exporters if HTTP, OTLP or the trace buffer is enabled.
func (b *Broker) startTelemetry() (err error) {
	if b.config.HTTP == "" && !b.hooks.Telemetry.ExportEnabled() && !b.hooks.Telemetry.BufferTraces {
		return nil
	}

	b.telemetry, err = telemetry.New(b.hooks.Telemetry)
	if err != nil {
		return err
	}

	b.nodeConfig.Tracer = b.telemetry.Tracer()
	b.nodeConfig.ClientMetrics = b.telemetry.ClientMetricsReceiver()
	b.nodeConfig.TraceBuffer = b.telemetry.TraceBuffer()
	return nil
}

// startNode opens the audit log and starts the node.
func (b *Broker) startNode() (err error) {
	b.nodeConfig.AuditSettings = b.hooks.Audit.Settings()
	if b.hooks.Audit.File != "" {
		b.nodeConfig.Audit, err = audit.Open(b.hooks.Audit)
		if err != nil {
			return err
		}
	}

	b.node, err = node.StartWithEnv(*b.hooks.Env, b.nodeConfig)
	if err != nil {
		return err
	}

	if b.telemetry != nil {
		b.telemetry.SetSource(b.node)
	}
	return nil
}

// startHTTP starts the HTTP server, if configured.
func (b *Broker) startHTTP() (err error) {
	if b.config.HTTP == "" {
		return nil
	}

	c := &b.nodeConfig
	b.http, err = httpapi.Listen(b.config.HTTP, c.Logger)
	if err != nil {
		return err
	}

	var further []net.Addr
	if b.registry != nil {
		further = append(further, b.registry.Address())
	}
	b.localToken, err = httpauth.WriteLocalToken(c.Dir, b.http.Address(), further...)
	if err != nil {
		return err
	}

	o := b.gateOptions()
	o.DistrustLocalChanges = b.isSecured
	gate := httpauth.New(o)
	api := httpapi.Handler(httpapi.Options{
		Node:          b.node,
		Mirrors:       b.node.Mirrors(),
		Backups:       b.node.Backups(),
		Metrics:       b.telemetry.MetricsHandler(),
		PublicMetrics: b.config.PublicMetrics,
		Logger:        c.Logger,
		Level:         c.Level,
		Gate:          gate,
		Console:       b.openConsole(gate),
		Faults:        b.hooks.FaultHandler,
	})

	b.http.AcceptProxies(b.node.Security().Web().Proxies, c.Logger)
	b.http.Serve(b.failOnPanic(gate.AuditDenials(api)), b.httpTLS(b.config.HTTPS), b.node.HTTPMemory())

	panics.Go("HTTP server", b.fail, func() { b.watchHTTPServer(b.http) })
	return nil
}

// gateOptions returns the access control settings that the HTTP servers share.
func (b *Broker) gateOptions() httpauth.Options {
	local, remote := b.anonymousHTTPAccess()
	return httpauth.Options{
		Token:       b.config.AdminToken,
		LocalToken:  b.localToken,
		Access:      b.node.Authorizer,
		Users:       b.node.Security().Web(),
		HostAliases: b.advertisedHosts(),
		Audit:       b.nodeConfig.Audit,
		Logger:      b.nodeConfig.Logger, // also feeds the console's events

		RequireAuthentication:       !local,
		RequireRemoteAuthentication: !remote,
	}
}

// failOnPanic stops the broker if an API request panics, because the API changes the state of the
// node's components. A panic in a console page fails only that request.
func (b *Broker) failOnPanic(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasPrefix(r.URL.Path, console.Path) {
			defer panics.Recover("HTTP API", func(err error) {
				b.fail(err)
				panic(http.ErrAbortHandler) // closes the connection without a response
			})
		}
		next.ServeHTTP(w, r)
	})
}

// anonymousHTTPAccess reports whether the Kafka listeners' security permits anonymous HTTP requests
// from this machine and from other machines.
func (b *Broker) anonymousHTTPAccess() (local, remote bool) {
	var hasSecuredListener, hasOpenListener, hasExternalListener bool
	for _, l := range b.node.Addresses().Listeners {
		isSecured := b.node.Security().Listener(l.Name).RequiresAuthentication()
		hasSecuredListener = hasSecuredListener || isSecured
		hasOpenListener = hasOpenListener || !isSecured
		hasExternalListener = hasExternalListener || !startup.IsLoopback(l.Listen)
	}

	switch {
	case !hasOpenListener:
		return false, false
	case b.config.AllowAnonymousHTTP:
		return true, true
	case !hasSecuredListener:
		return true, hasExternalListener
	}

	// Together with a secured listener, an open listener is usually private. Its address does not show
	// that, because a firewall or a container's port mapping can restrict it. A local address does not
	// identify a local caller either, because a proxy on this machine need not add a header.
	return !hasExternalListener && !b.hasOtherExternalAddress(), false
}

// hasOtherExternalAddress reports whether an HTTP or peer listener is bound to an external address,
// or the node advertises one. The latter implies a proxy if the listener is on loopback.
func (b *Broker) hasOtherExternalAddress() bool {
	c := &b.config
	addresses := []string{c.HTTP, c.Control.Listen, c.Control.Advertised, c.Bulk.Listen, c.Bulk.Advertised}
	for _, l := range b.Addresses().Kafka {
		addresses = append(addresses, l.Advertised)
	}
	if r := b.hooks.Registry; r != nil {
		addresses = append(addresses, r.Listen)
		if u, err := url.Parse(r.AdvertisedURL); err == nil && u.Host != "" {
			addresses = append(addresses, net.JoinHostPort(u.Hostname(), u.Port()))
		}
	}
	return slices.ContainsFunc(addresses, func(a string) bool { return a != "" && !startup.IsLoopback(a) })
}

// watchHTTPServer shuts the broker down gracefully if s fails.
func (b *Broker) watchHTTPServer(s *httpapi.Server) {
	select {
	case <-s.Done():
	case <-b.done:
		return
	}

	if err := s.Err(); err != nil {
		b.cause.CompareAndSwap(nil, &err)
		b.shutdownAfterFailure(true)
	}
}

// fail stops the broker after a panic outside the node.
func (b *Broker) fail(err error) {
	<-b.started
	if b.node != nil {
		b.node.Fail(err)
	}
}

// handleFatalError reports an unrecoverable node error and starts an asynchronous shutdown. It runs
// on the goroutine that detected the error.
func (b *Broker) handleFatalError(err error) {
	b.markDirIfRejected(err)

	attrs := []any{"error", err, "event", "node.failed"}
	if p, ok := errors.AsType[*panics.Error](err); ok {
		attrs = append(attrs, "stack", string(p.Stack))
	}
	b.nodeConfig.Logger.Error("stopping node after fatal error", attrs...)

	b.cause.CompareAndSwap(nil, &err) // keep the first failure as the cause
	if !b.fatalReported.CompareAndSwap(false, true) {
		return
	}

	if b.config.OnFatal != nil {
		b.logs.Flush(context.Background()) // OnFatal may exit the process.
		b.config.OnFatal(err)
	}

	// Shutdown waits for the node's goroutines, which can include this one.
	panics.Go("shutdown", b.fail, func() {
		<-b.started
		b.shutdownAfterFailure(false)
	})
}

// shutdownAfterFailure shuts the broker down within Config.StopTimeout, unless a shutdown has
// already started. If drain is true, it transfers leadership first.
func (b *Broker) shutdownAfterFailure(drain bool) {
	if !b.stopping.CompareAndSwap(false, true) {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), b.config.StopTimeout)
	defer cancel()
	b.shutdown(ctx, drain)
}

// Ready returns a channel that is closed when the broker has joined its cluster and serves clients.
// It stays open if the broker fails first, so also wait on [Broker.Done].
func (b *Broker) Ready() <-chan struct{} { return b.node.Ready() }

// Removed returns a channel that is closed when the node has been removed from its cluster. The
// caller should then stop the broker.
func (b *Broker) Removed() <-chan struct{} { return b.node.Removed() }

// Done returns a channel that is closed when the broker has shut down, after Stop, Kill or a fatal
// error.
func (b *Broker) Done() <-chan struct{} { return b.done }

// Err returns the error that caused or occurred during shutdown. It returns nil while the broker is
// running and after a clean shutdown.
func (b *Broker) Err() error {
	select {
	case <-b.done:
		return b.err
	default:
		return nil
	}
}

// Internal is reserved for the troupe command and troupetest.
func (b *Broker) Internal() any { return b.node }

// CheckReady returns nil if the broker should currently receive client traffic, or an error that
// explains why not.
func (b *Broker) CheckReady() error { return b.node.CheckReady() }

// ListenerAddress holds a listener's name and its bound and advertised addresses, both as
// host:port.
type ListenerAddress struct{ Name, Listen, Advertised string }

// Addresses lists a broker's listener addresses.
type Addresses struct {
	Kafka []ListenerAddress // client listeners, in configuration order
	// Control and Bulk are the peer listeners for Raft control messages and log data.
	Control, Bulk ListenerAddress
	HTTP          string // host:port, or empty if HTTP is disabled
	RegistryURL   string // advertised URL of the schema registry, or empty if it is disabled
}

// Addresses returns the broker's listener addresses. A configured port of 0 is replaced by the
// assigned port.
func (b *Broker) Addresses() Addresses {
	addrs := b.node.Addresses()
	a := Addresses{
		Control: ListenerAddress{Name: "control", Listen: addrs.Control.Listen, Advertised: addrs.Control.Advertised},
		Bulk:    ListenerAddress{Name: "bulk", Listen: addrs.Bulk.Listen, Advertised: addrs.Bulk.Advertised},

		RegistryURL: b.nodeConfig.Registry.URL,
	}

	for _, l := range addrs.Listeners {
		advertised := net.JoinHostPort(l.AdvertisedHost, strconv.Itoa(int(l.AdvertisedPort)))
		a.Kafka = append(a.Kafka, ListenerAddress{Name: l.Name, Listen: l.Listen, Advertised: advertised})
	}

	if b.http != nil {
		a.HTTP = b.http.Address().String()
	}
	return a
}

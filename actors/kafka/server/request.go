package server

import (
	"net"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/monitoring/inflight"
	"github.com/troupe-mq/troupe/actors/monitoring/latency"
	"github.com/troupe-mq/troupe/actors/monitoring/tracing"
	"github.com/troupe-mq/troupe/actors/monitoring/traffic"
	"github.com/troupe-mq/troupe/actors/security/authn"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/fairshare"
)

// Request is a decoded client request.
type Request struct {
	Body       kmsg.Request // version is set
	ClientID   string       // empty if null
	Client     net.Addr     // the peer, for logs
	From       authz.Client // principal and source address
	Listener   string       // name of the listener that accepted the connection, e.g. "PLAINTEXT"
	Host       string       // local address of the socket
	Connection *Connection  // state that lives as long as the connection

	Tenant fairshare.Tenant // owner of the resources that the request allocates in shared pools
}

// Connection holds handler state for one client connection. The reader goroutine calls handlers
// sequentially. State used after a handler returns needs its own synchronization.
type Connection struct {
	ID     uint64          // increases with each connection to the node
	Closed <-chan struct{} // closed on disconnect, which ends long polls

	// From is the identity assigned to subsequent requests. It is anonymous until the client
	// authenticates. Owned by the reader goroutine.
	From authz.Client
	// Session is the authentication state, or nil if the listener has no security configured. Owned
	// by the reader goroutine.
	Session *authn.Session

	SoftwareName, SoftwareVersion string         // from ApiVersions, each a protocol.SanitizeLabel
	Values                        map[string]any // owned by the reader goroutine
}

// Handler processes requests. Handle runs on the connection's reader goroutine and must return
// promptly. Work that waits for a commit, data or another node must continue asynchronously. The
// handler must resolve p exactly once. As an exception, schema validation blocks for a bounded
// time, because later requests must not overtake the batch (ADR 34).
//
// A request must take effect before it is resolved successfully. Consecutive Produce requests and
// consecutive OffsetCommit requests overlap, so their handlers must keep them in order.
type Handler interface {
	Handle(r *Request, p *Pending)
	// Supports reports whether the handler implements the given API key and version.
	Supports(key, version int16) bool
	// IsLongPoll reports whether requests with this API key wait for an event by design.
	IsLongPoll(key int16) bool
	// Versions returns the response to an ApiVersions request of an unsupported version: version 0
	// with UNSUPPORTED_VERSION (KIP-511).
	Versions() kmsg.Response
}

// Pending is a slot in a connection's ordered response queue. The reader creates it, the handler
// resolves it, and the writer sends and releases it.
//
// The response and the work of a request can end in either order. A Produce request can time out
// while its records still await the disk, and a finished response can wait for its client. The
// request's resources are therefore reference-counted: the connection holds one reference until the
// response is written or discarded, and each Hold adds another. A large or queued request returns
// its memory earlier, as soon as it has a response and no Hold is active (see chargeResponse).
type Pending struct {
	done      atomic.Bool
	response  kmsg.Response // nil once it is encoded
	code      int16         // first error code in the response, set when it is encoded
	encoded   bool
	rejectErr error
	last      bool // see CloseAfterResponse
	ready     chan struct{}

	connectionAge  time.Duration // see SetConnectionAge
	correlationID  int32
	bytes          int           // request size
	requestGrant   *requestGrant // memory held in the request budget
	conn           *conn         // nil for in-process requests
	holds          atomic.Int32  // references to the request memory, excluding the connection's
	activeHolds    atomic.Int32  // Hold calls not yet released
	paced          bool          // counted in conn.pacedBytes
	longPoll       bool          // sets conn.polling until it is resolved
	responseGrant  responseGrant // memory held in the response budget
	releaseBuffers func()        // releases the buffers backing the response; may be nil
	unsentBytes    int64         // counted in conn.unsentBytes
	charged        atomic.Bool   // the response is accounted for, so the request memory may be released
	sending        bool          // beginSend was called on requestGrant
	due            chan struct{} // see Due

	heldUntil  time.Time   // earliest send time; see Throttle
	impairment *Impairment // set only in tests

	traffic    *traffic.Client             // nil if the request is not counted
	trafficRow atomic.Pointer[traffic.Row] // see TopicTraffic
	throttle   time.Duration               // longest mute of Throttle

	key            int16 // API key
	read, resolved latency.Timestamp

	tracer       *tracing.Tracer
	requestStart latency.Timestamp // arrival of the first byte, if tracing is enabled
	quotaWait    quotaWait
	clientID     string
	traced       []*tracing.RequestTrace
}

// NewPending returns an unresolved Pending.
func NewPending() *Pending { return &Pending{ready: make(chan struct{})} }

// Hold retains the request's memory grant, even after the response, until release is called exactly
// once. Use it for work that can outlive the response, such as records that await the disk after a
// timeout. Otherwise abandoned requests could exhaust memory. It must be called before Resolve.
func (p *Pending) Hold() (release func()) {
	p.holds.Add(1)
	p.activeHolds.Add(1)
	return p.releaseHold
}

// releaseHold ends one Hold.
func (p *Pending) releaseHold() {
	// Do not wait for the connection's reference, because the response may be queued after a stalled
	// request.
	if p.activeHolds.Add(-1) == 0 && p.charged.Load() {
		p.releaseRequestMemory()
	}
	p.unref()
}

// releaseRequestMemory frees the request's memory grant unless a Hold is active. The part that
// covers an unsent response remains.
func (p *Pending) releaseRequestMemory() {
	if p.requestGrant != nil && p.activeHolds.Load() == 0 {
		p.requestGrant.shrink(0)
	}
}

// ShrinkRequest reduces the request's memory grant to at most n bytes, so that a request with a
// long wait does not block other clients. It is safe to call from any goroutine, before or after
// Resolve.
func (p *Pending) ShrinkRequest(n int) {
	if p.requestGrant != nil {
		p.requestGrant.shrink(int64(n))
	}
}

// ReleaseRecords reduces the request's memory grant by n bytes of records that are no longer in its
// memory. It is safe to call from any goroutine.
func (p *Pending) ReleaseRecords(n int) {
	if p.requestGrant != nil {
		p.requestGrant.shrinkBy(int64(n))
	}
}

// maxPacedBytes limits the in-flight requests of a connection that have called ShortenPipeline.
const maxPacedBytes = 1 << 20

// ShortenPipeline marks a request that waits for more replicas than a commit does. Its connection
// pauses while maxPacedBytes of such requests are in flight. Otherwise, later requests would commit
// so far ahead of a slow follower that it would leave the ISR. Call it from Handle, before Resolve.
func (p *Pending) ShortenPipeline() {
	if p.conn == nil || p.paced {
		return
	}

	p.paced = true
	p.conn.pacedBytes.Add(int64(p.bytes))
}

// unref drops a reference held by the connection or by Hold. The last reference frees the request's
// resources.
func (p *Pending) unref() {
	remaining := p.holds.Add(-1) // -1 after the last reference, because holds excludes the connection's
	if remaining >= 0 || p.conn == nil {
		return
	}

	p.conn.server.options.Counters.Release(inflight.Requests, 1)
	p.conn.inFlightBytes.Add(-int64(p.bytes))
	if p.paced {
		p.conn.pacedBytes.Add(-int64(p.bytes))
	}

	p.requestGrant.release()
	p.conn.wakeReader()
}

// Resolve sets the response. A nil response sends nothing (acks=0). It is safe to call from any
// goroutine, and panics if p is already resolved.
func (p *Pending) Resolve(response kmsg.Response) { p.resolve(response, nil) }

// Reject resolves p without a response. The server sends the earlier responses, logs cause and
// closes the connection. Use it when no valid response exists.
func (p *Pending) Reject(cause error) { p.resolve(nil, cause) }

func (p *Pending) resolve(response kmsg.Response, rejectErr error) {
	if p.done.Swap(true) {
		panic("server: request resolved twice")
	}

	if p.longPoll {
		p.conn.polling.Store(false)
	}

	p.response = response
	p.rejectErr = rejectErr
	if f, ok := response.(*protocol.FetchResponse); ok {
		p.releaseBuffers = f.Release
	}
	if p.impairment != nil {
		p.applyImpairment()
	}

	// The accounting must precede the close of ready, after which the writer can release p at any
	// time.
	p.chargeResponse()
	if p.read != 0 {
		p.resolved = latency.Now()
	}
	close(p.ready)
	if p.conn != nil {
		p.conn.wakeWriter()
	}
}

// Ready returns a channel that is closed when p is resolved.
func (p *Pending) Ready() <-chan struct{} { return p.ready }

// Response returns the response as a kmsg value, for in-process callers. It is valid after Ready is
// closed and until the response is written.
func (p *Pending) Response() kmsg.Response {
	if f, ok := p.response.(*protocol.FetchResponse); ok {
		return f.ToKmsg()
	}
	return p.response
}

// RejectCause returns the error passed to Reject, or nil. It is valid after Ready is closed.
func (p *Pending) RejectCause() error { return p.rejectErr }

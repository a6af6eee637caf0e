package server

import (
	"net"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/instrument/inflight"
	"github.com/troupe-mq/troupe/actors/instrument/latency"
	"github.com/troupe-mq/troupe/actors/instrument/tracing"
	"github.com/troupe-mq/troupe/actors/security/authn"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
)

// Request is one decoded request of a client.
type Request struct {
	Body       kmsg.Request // version is set
	ClientID   string       // empty if null
	Client     net.Addr     // the peer, for logs
	From       authz.Client // who it is, and from where
	Listener   string       // name of the listener that accepted the connection, e.g. "PLAINTEXT"
	Host       string       // the host the client dialled as far as the socket tells (local address)
	Connection *Connection  // state that lives as long as the connection
}

// Connection is what handlers may keep for one client connection. Handlers of one connection are
// called one after another by its reader goroutine; what outlives a call must guard itself.
type Connection struct {
	ID     uint64          // a newer connection of a node has a larger one
	Closed <-chan struct{} // closed when the connection is gone: long polls end then

	// From is who the client is, which requests that are read from then on are from; owned by the
	// reader goroutine. Anonymous until it has said.
	From authz.Client
	// Session is the client's way to say so; nil where nobody is asked. Owned by the reader goroutine.
	Session *authn.Session

	SoftwareName, SoftwareVersion string         // from ApiVersions, each a protocol.Label
	Values                        map[string]any // owned by the reader goroutine
}

// Handler answers requests. Handle is called on the connection's reader goroutine and must return
// soon: what waits (for a commit, for data, for another node) goes on elsewhere and resolves p
// later. p is resolved exactly once.
type Handler interface {
	Handle(r *Request, p *Pending)
	// Speaks reports whether requests of a key in a version are answered at all.
	Speaks(key, version int16) bool
	// Waits reports whether requests of a key wait for something to happen, by design.
	Waits(key int16) bool
	// Versions is the answer to an ApiVersions request in a version that is not spoken: in version 0,
	// with UNSUPPORTED_VERSION (KIP-511).
	Versions() kmsg.Response
}

// Pending is the place of one answer in the order of a connection's answers.
type Pending struct {
	done     atomic.Bool
	response kmsg.Response // nil once it is encoded
	code     int16         // the first error code in it, once it is encoded
	encoded  bool
	refused  error
	ready    chan struct{}

	correlationID int32
	bytes         int          // of the request
	held          *claim       // of the node's budget
	conn          *conn        // nil for one without a connection
	holds         atomic.Int32 // of its memory, beside the connection's
	underWay      atomic.Int32 // what Hold was called for and is not over
	polls         bool         // counted in the connection's polls
	ration        ration       // of the node's memory for answers
	giveBack      func()       // takes back what the answer lies in; nil if there is nothing
	stowed        int64        // bytes of the answer, if others had to leave first when it was made
	reserved      atomic.Int64 // of the storeroom, for an answer that is not made yet
	lengthy       bool         // it counts as one whose answer may be large
	due           due

	heldUntil  time.Time   // the answer is not sent before, see Throttle
	impairment *Impairment // nil but in tests

	key            int16 // of the request's API
	read, resolved latency.Timestamp

	tracer *tracing.Tracer
	began  latency.Timestamp // the request's first byte was there, if tracing is on
	traced []*tracing.RequestTrace
}

// NewPending returns an unresolved Pending.
func NewPending() *Pending { return &Pending{ready: make(chan struct{})} }

// Hold keeps what the request takes of the node's memory, beyond its answer, until drop is called,
// once: for what may be answered and is still under way, such as records that wait for the disk
// after their client has given up. Otherwise a client could fill the memory with what it does not
// wait for. It is called before Resolve.
func (p *Pending) Hold() (drop func()) {
	p.holds.Add(1)
	p.underWay.Add(1)
	return p.over
}

// over tells that something is no longer under way for which Hold was called.
func (p *Pending) over() {
	if p.underWay.Add(-1) == 0 && p.done.Load() {
		p.leaveAnswer()
	}
	p.drop()
}

// leaveAnswer gives back what the request takes if nothing is left of it but its answer.
func (p *Pending) leaveAnswer() {
	if p.held != nil && p.underWay.Load() == 0 {
		p.held.shrink(0)
	}
}

// Keep tells that no more than n bytes of the request are in memory any more, though it is not
// answered: it waits for somebody else, maybe for long, and others may send meanwhile. Safe for
// any goroutine, whether or not the answer is on its way.
func (p *Pending) Keep(n int) {
	if p.held != nil {
		p.held.shrink(int64(n))
	}
}

// drop gives back what the request holds once the last one has who holds it, the connection among
// them.
func (p *Pending) drop() {
	if p.holds.Add(-1) >= 0 || p.conn == nil {
		return
	}
	p.conn.server.options.Ledger.Release(inflight.Requests, 1)
	p.conn.unanswered.Add(-int64(p.bytes))
	p.held.giveBack()
	p.conn.more()
}

// Resolve sets the answer; nil means that no answer is sent (acks=0). Safe for any goroutine; the
// second call of a Pending panics, because two answers to one request are a broken invariant.
func (p *Pending) Resolve(response kmsg.Response) { p.resolve(response, nil) }

// Refuse closes the connection in place of an answer, after the answers before it; cause is logged.
// It is for requests that no answer can be given to. Like Resolve it ends the Pending.
func (p *Pending) Refuse(cause error) { p.resolve(nil, cause) }

func (p *Pending) resolve(response kmsg.Response, refused error) {
	if p.done.Swap(true) {
		panic("server: a request was answered twice")
	}
	if p.polls {
		p.conn.polls.Add(-1)
	}
	p.response, p.refused = response, refused
	if f, ok := response.(*protocol.FetchResponse); ok {
		p.giveBack = f.Release
	}
	if p.impairment != nil {
		p.impair()
	}
	p.stow(p.response)
	if p.read != 0 {
		p.resolved = latency.Now()
	}
	close(p.ready)
}

// Ready is closed once the answer is there.
func (p *Pending) Ready() <-chan struct{} { return p.ready }

// Response returns the answer as kmsg has it, valid after Ready is closed and until it is written.
// It is for those who ask without a socket.
func (p *Pending) Response() kmsg.Response {
	if f, ok := p.response.(*protocol.FetchResponse); ok {
		return f.ToKmsg()
	}
	return p.response
}

// Refused returns the cause given to Refuse, nil if there was none. Valid after Ready is closed.
func (p *Pending) Refused() error { return p.refused }

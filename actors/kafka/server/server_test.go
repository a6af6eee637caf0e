package server

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"io"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/monitoring/inflight"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// fakeHandler supports all kmsg API versions except Fetch below v4, and delegates to handle.
type fakeHandler struct{ handle func(*Request, *Pending) }

func (f fakeHandler) Handle(r *Request, p *Pending) { f.handle(r, p) }

func (f fakeHandler) Supports(key, version int16) bool {
	r := kmsg.RequestForKey(key)
	return r != nil && version >= 0 && version <= r.MaxVersion() && (key != kmsg.Fetch.Int16() || version >= 4)
}

func (f fakeHandler) IsLongPoll(key int16) bool {
	return key == kmsg.Fetch.Int16() || key == kmsg.JoinGroup.Int16() || key == kmsg.SyncGroup.Int16()
}

func (f fakeHandler) Versions() kmsg.Response {
	r := kmsg.NewPtrApiVersionsResponse()
	r.ErrorCode = kerr.UnsupportedVersion.Code
	return r
}

// echo immediately resolves every request with an empty response.
func echo(r *Request, p *Pending) { p.Resolve(r.Body.ResponseKind()) }

// logBuffer captures log output and is safe for concurrent use.
type logBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *logBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *logBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

// startServer starts a server on loopback and returns it with its address and log output.
func startServer(t testing.TB, o Options, handle func(*Request, *Pending)) (*Server, string, *logBuffer) {
	t.Helper()
	l := &logBuffer{}
	o.Listeners = append([]Listener{{Name: "PLAINTEXT", Listen: "127.0.0.1:0"}}, o.Listeners...)
	if o.Counters == nil {
		o.Counters = &inflight.Counters{}
	}
	o.Handler, o.Logger = fakeHandler{handle}, slog.New(slog.NewTextHandler(l, nil))

	// The defaults are below polltest.HangTimeout. They could close a connection on a slow machine,
	// or in place of the mechanism under test.
	o.LoginTimeout = cmp.Or(o.LoginTimeout, time.Hour)
	o.StallTimeout = cmp.Or(o.StallTimeout, time.Hour)

	s, err := Listen(o)
	if err != nil {
		t.Fatal(err)
	}
	s.Start()
	t.Cleanup(func() { s.Close() })
	t.Cleanup(func() { s.closeAndCheckLeaks(t, o.Counters) })
	return s, s.Addresses()[0].String(), l
}

// closeAndCheckLeaks closes the server and verifies that the in-flight counters reach zero, except
// for unresolved requests.
func (s *Server) closeAndCheckLeaks(t testing.TB, l *inflight.Counters) {
	s.Close()
	var open inflight.Snapshot
	for end := polltest.LeakDeadline(); time.Now().Before(end); <-time.After(time.Millisecond) {
		if open = l.Read(); open["requests"] > 0 {
			open["requests"], open["request_bytes"] = 0, 0 // a test may leave requests unresolved
		}
		if open.Outstanding() == "" {
			return
		}
	}
	if !t.Failed() {
		t.Errorf("resources leaked after Close: %s", open.Outstanding())
	}
}

// client is one connection to a server.
type client struct {
	*testing.T
	net.Conn
}

func dial(t *testing.T, address string) client {
	t.Helper()
	c, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	c.SetDeadline(polltest.Deadline())
	return client{t, c}
}

func encode(r kmsg.Request, version int16, correlation int32) []byte {
	r.SetVersion(version)
	return kmsg.NewRequestFormatter(kmsg.FormatterClientID("test")).AppendRequest(nil, r, correlation)
}

func (c client) send(b []byte) {
	c.Helper()
	if _, err := c.Write(b); err != nil {
		c.Fatal(err)
	}
}

// receive returns the correlation ID and remaining bytes of the next response.
func (c client) receive() (int32, []byte) {
	c.Helper()
	var size [4]byte
	if _, err := io.ReadFull(c, size[:]); err != nil {
		c.Fatal(err)
	}
	b := make([]byte, binary.BigEndian.Uint32(size[:]))
	if _, err := io.ReadFull(c, b); err != nil {
		c.Fatal(err)
	}
	return int32(binary.BigEndian.Uint32(b)), b[4:]
}

// awaitClose waits until the server closes the connection and returns the number of bytes read.
func (c client) awaitClose() int64 {
	c.Helper()
	n, err := io.Copy(io.Discard, c)
	if e, ok := err.(net.Error); ok && e.Timeout() {
		c.Fatal("the connection is still open")
	}
	return n
}

// isClosed reports whether the server has closed the connection. No response may be pending.
func (c client) isClosed() bool {
	c.SetReadDeadline(time.Now().Add(time.Millisecond))
	defer c.SetReadDeadline(polltest.Deadline())
	_, err := c.Read(make([]byte, 1))
	return !os.IsTimeout(err)
}

func TestResponsesSentInRequestOrder(t *testing.T) {
	const n = 50
	all := make(chan *Pending, n)
	_, address, _ := startServer(t, Options{}, func(_ *Request, p *Pending) { all <- p })
	c := dial(t, address)
	for i := range int32(n) {
		c.send(encode(kmsg.NewPtrProduceRequest(), 9, i))
	}
	var pending []*Pending
	for range n {
		pending = append(pending, <-all)
	}
	for i := n - 1; i >= 0; i-- {
		r := kmsg.NewPtrProduceResponse()
		r.Version = 9
		pending[i].Resolve(r)
	}
	for i := range int32(n) {
		if id, _ := c.receive(); id != i {
			t.Fatalf("got correlation ID %d, want %d", id, i)
		}
	}
}

func TestNilResponsePreservesOrder(t *testing.T) {
	_, address, _ := startServer(t, Options{}, func(r *Request, p *Pending) {
		if r.Body.Key() == int16(kmsg.Produce) {
			p.Resolve(nil)
			return
		}
		echo(r, p)
	})
	c := dial(t, address)
	c.send(encode(kmsg.NewPtrProduceRequest(), 9, 1))
	c.send(encode(kmsg.NewPtrMetadataRequest(), 12, 2))
	if id, _ := c.receive(); id != 2 {
		t.Fatalf("got correlation ID %d, want 2", id)
	}
}

func TestRequestIdentifiesClient(t *testing.T) {
	seen := make(chan *Request, 2)
	_, address, _ := startServer(t, Options{}, func(r *Request, p *Pending) { seen <- r; echo(r, p) })
	c := dial(t, address)
	c.send(encode(kmsg.NewPtrMetadataRequest(), 12, 1))
	c.send(encode(kmsg.NewPtrMetadataRequest(), 12, 2))
	first, second := <-seen, <-seen
	if first.ClientID != "test" || first.Listener != "PLAINTEXT" || first.Host != "127.0.0.1" ||
		first.Client.String() != c.LocalAddr().String() {
		t.Errorf("%+v", first)
	}
	if first.Connection == nil || first.Connection != second.Connection {
		t.Error("two requests of a connection do not share its state")
	}
}

func TestApiVersionsFallsBackToV0(t *testing.T) {
	_, address, _ := startServer(t, Options{}, echo)
	c := dial(t, address)
	frame := encode(kmsg.NewPtrApiVersionsRequest(), 4, 7)
	binary.BigEndian.PutUint16(frame[6:], 99)
	c.send(frame)
	id, body := c.receive()
	r := kmsg.NewPtrApiVersionsResponse()
	if err := r.ReadFrom(body); err != nil || id != 7 || r.ErrorCode != kerr.UnsupportedVersion.Code {
		t.Fatalf("got response %d: %+v, %v; want ID 7 with UNSUPPORTED_VERSION", id, r, err)
	}
	c.send(encode(kmsg.NewPtrApiVersionsRequest(), 3, 8))
	if id, _ := c.receive(); id != 8 {
		t.Fatalf("got correlation ID %d, want 8", id)
	}
}

// frame prefixes body with its length.
func frame(body ...byte) []byte {
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(body))), body...)
}

// Invalid input closes only its own connection, and the log names the peer and the cause.
func TestBadInputEndsItsConnectionOnly(t *testing.T) {
	metadata := encode(kmsg.NewPtrMetadataRequest(), 12, 1)
	for name, test := range map[string]struct {
		sent    []byte
		wantLog string
	}{
		"a negative size":    {[]byte{0xff, 0xff, 0xff, 0xff}, "too small for a request header"},
		"an oversized frame": {[]byte{0x7f, 0xff, 0xff, 0xff, 1, 2, 3}, "exceeds socket.request.max.bytes"},
		"an empty frame":     {[]byte{0, 0, 0, 0}, "too small for a request header"},
		"garbage":            {[]byte("GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"), "received HTTP"},
		"an unknown key":     {frame(0x70, 0, 0, 0, 0, 0, 0, 1, 0xff, 0xff), "is not supported"},
		"a negative key":     {frame(0xff, 0xff, 0, 0, 0, 0, 0, 1, 0xff, 0xff), "is not supported"},
		"an old version": {encode(kmsg.NewPtrFetchRequest(), 3, 1),
			"Fetch (key 1) version 3 is not supported"},
		"a future version": {frame(0, 1, 0x7f, 0, 0, 0, 0, 1, 0xff, 0xff),
			"Fetch (key 1) version 32512 is not supported"},
		"a negative version": {frame(0, 1, 0xff, 0xff, 0, 0, 0, 1, 0xff, 0xff), "version -1 is not supported"},
		"a truncated body":   {frame(metadata[4 : len(metadata)-2]...), "malformed request: decode Metadata v12"},
		"a long client id": {frame(0, 3, 0, 12, 0, 0, 0, 1, 0x7f, 0xff, 'x'),
			"field length 32767 exceeds the remaining 1 bytes"},
		"an invalid array length": {frame(0, 3, 0, 8, 0, 0, 0, 1, 0xff, 0xff, 0x7f, 0xff, 0xff, 0xff),
			"malformed request: decode Metadata v8"},
		"null topic name": {frame(0, 3, 0, 8, 0, 0, 0, 1, 0xff, 0xff, 0, 0, 0, 1, 0xff, 0xff, 0, 0, 0),
			"malformed request: decode Metadata v8"},
		"null topic array": {frame(0, 0, 0, 3, 0, 0, 0, 1, 0xff, 0xff, 0xff, 0xff, 0, 1, 0, 0, 0, 0, 0xff,
			0xff, 0xff, 0xff), "non-nullable array is null (Produce v3)"},
	} {
		t.Run(name, func(t *testing.T) {
			s, address, logged := startServer(t, Options{MaxRequestBytes: 1 << 20}, echo)
			good, bad := dial(t, address), dial(t, address)
			bad.send(test.sent)
			if n := bad.awaitClose(); n > 0 {
				t.Errorf("got %d response bytes, want 0", n)
			}
			peer := "client=" + bad.LocalAddr().String() + " "
			polltest.Until(t, "peer and cause logged", func() bool {
				return strings.Contains(logged.String(), peer) && strings.Contains(logged.String(), test.wantLog)
			})
			good.send(metadata)
			good.receive()
			polltest.Until(t, "invalid connection closed and memory released", func() bool {
				return s.Connections() == 1 && s.budget.inUse() == 0
			})
		})
	}
}

// A disconnect is logged only if it interrupts a request.
func TestTruncatedFrameLogged(t *testing.T) {
	s, address, logged := startServer(t, Options{}, echo)
	whole := encode(kmsg.NewPtrMetadataRequest(), 12, 1)
	for i, n := range []int{0, 1, 4, 9, len(whole) - 1} {
		c := dial(t, address)
		c.send(whole[:n])
		c.Close()
		peer := "client=" + c.LocalAddr().String() + " "
		polltest.Until(t, "connection removed, and logged only if mid-request", func() bool {
			return s.lastConnID.Load() == uint64(i+1) && s.Connections() == 0 && s.budget.inUse() == 0 &&
				strings.Contains(logged.String(), peer) == (n > 0)
		})
	}
}

func TestClosedChannelSignalsDisconnect(t *testing.T) {
	closed := make(chan struct{})
	s, address, _ := startServer(t, Options{}, func(r *Request, p *Pending) {
		go func() {
			<-r.Connection.Closed
			echo(r, p)
			close(closed)
		}()
	})
	c := dial(t, address)
	c.send(encode(kmsg.NewPtrMetadataRequest(), 12, 1))
	polltest.Until(t, "connection accepted", func() bool { return s.Connections() == 1 })
	c.Close()
	<-closed
}

func TestMaxConnectionsEnforced(t *testing.T) {
	s, address, _ := startServer(t, Options{MaxConnections: 1}, echo)
	first := dial(t, address)
	first.send(encode(kmsg.NewPtrMetadataRequest(), 12, 1))
	first.receive()
	dial(t, address).awaitClose()
	if all := s.Clients("", 9); len(all) != 1 || all[0].Address != first.LocalAddr().String() ||
		all[0].Principal != "User:ANONYMOUS" || all[0].Since.IsZero() {
		t.Errorf("%+v", all)
	}
	first.send(encode(kmsg.NewPtrMetadataRequest(), 12, 2))
	first.receive()
}

func TestIdleConnectionsAreClosedUnlessTheyWait(t *testing.T) {
	waits := make(chan *Pending, 1)
	_, address, _ := startServer(t, Options{IdleTimeout: 50 * time.Millisecond},
		func(_ *Request, p *Pending) { waits <- p })
	var waiting client
	polltest.Until(t, "request received before the idle timeout", func() bool {
		waiting = dial(t, address)
		_, err := waiting.Write(encode(kmsg.NewPtrMetadataRequest(), 12, 1))
		polltest.Until(t, "request read or connection closed", func() bool {
			return err != nil || len(waits) > 0 || waiting.isClosed()
		})
		return len(waits) > 0
	})
	p := <-waits
	dial(t, address).awaitClose()
	r := kmsg.NewPtrMetadataResponse()
	r.Version = 12
	p.Resolve(r)
	waiting.receive()
	waiting.awaitClose()
}

func TestIdleTimeoutAfterAddOffsetsToTxn(t *testing.T) {
	for _, idleTimeout := range []time.Duration{time.Hour, -1} {
		pending := make(chan *Pending, 3)
		_, address, _ := startServer(t, Options{IdleTimeout: idleTimeout, AddOffsetsIdleTimeout: time.Millisecond},
			func(_ *Request, p *Pending) { pending <- p })
		addOffsets := encode(kmsg.NewPtrAddOffsetsToTxnRequest(), 3, 1)

		// The next request restores the ordinary timeout.
		active := dial(t, address)
		active.send(slices.Concat(addOffsets, encode(kmsg.NewPtrEndTxnRequest(), 3, 2)))
		first := polltest.Receive(t, "AddOffsetsToTxn", pending)
		first.Resolve(kmsg.NewPtrAddOffsetsToTxnResponse())
		second := polltest.Receive(t, "EndTxn", pending)
		second.Resolve(kmsg.NewPtrEndTxnResponse())
		active.receive()
		active.receive()

		silent := dial(t, address)
		silent.send(addOffsets)
		polltest.Receive(t, "AddOffsetsToTxn", pending).Resolve(kmsg.NewPtrAddOffsetsToTxnResponse())
		silent.receive()
		silent.awaitClose()

		// AddPartitionsToTxn does not restore it.
		registering := dial(t, address)
		registering.send(slices.Concat(addOffsets, encode(kmsg.NewPtrAddPartitionsToTxnRequest(), 3, 2)))
		first = polltest.Receive(t, "AddOffsetsToTxn", pending)
		first.Resolve(kmsg.NewPtrAddOffsetsToTxnResponse())
		second = polltest.Receive(t, "AddPartitionsToTxn", pending)
		second.Resolve(kmsg.NewPtrAddPartitionsToTxnResponse())
		registering.awaitClose()

		if active.isClosed() {
			t.Errorf("idle timeout %s: the connection was closed after EndTxn", idleTimeout)
		}
	}
}

func TestCloseDrainsPendingResponses(t *testing.T) {
	got := make(chan *Pending, 1)
	s, address, _ := startServer(t, Options{CloseGrace: time.Hour}, func(_ *Request, p *Pending) { got <- p })
	c := dial(t, address)
	c.send(encode(kmsg.NewPtrMetadataRequest(), 12, 5))
	p := <-got
	closed := make(chan struct{})
	go func() { s.Close(); close(closed) }()
	polltest.Until(t, "listener closed", func() bool {
		again, err := net.Dial("tcp", address)
		if err == nil {
			again.Close()
		}
		return err != nil
	})
	r := kmsg.NewPtrMetadataResponse()
	r.Version = 12
	p.Resolve(r)
	if id, _ := c.receive(); id != 5 {
		t.Fatalf("got correlation ID %d, want 5", id)
	}
	<-closed
}

func TestCloseStopsAfterGracePeriod(t *testing.T) {
	got := make(chan *Pending, 1)
	s, address, _ := startServer(t, Options{CloseGrace: 10 * time.Millisecond},
		func(_ *Request, p *Pending) { got <- p })
	c := dial(t, address)
	c.send(encode(kmsg.NewPtrMetadataRequest(), 12, 5))
	p := <-got
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	c.awaitClose()
	p.Resolve(nil) // resolving after Close is harmless
}

func TestListenErrorNamesListener(t *testing.T) {
	_, address, _ := startServer(t, Options{}, echo)
	_, err := Listen(Options{Handler: fakeHandler{echo}, Listeners: []Listener{{Name: "OTHER", Listen: address}}})
	if err == nil || !strings.Contains(err.Error(), "OTHER") || !strings.Contains(err.Error(), address) {
		t.Fatalf("%v", err)
	}
}

// The in-flight counters return to zero after each response while the client stays connected.
func TestIdleConnectionHoldsNoResources(t *testing.T) {
	o := Options{Counters: &inflight.Counters{}}
	_, address, _ := startServer(t, o, echo)
	c := dial(t, address)
	for i := range int32(3) {
		c.send(encode(kmsg.NewPtrMetadataRequest(), 12, i))
		c.receive()
		polltest.Until(t, "nothing is in flight", func() bool { return o.Counters.Read().Outstanding() == "" })
	}
}

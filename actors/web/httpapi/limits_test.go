package httpapi

import (
	"bufio"
	"crypto/tls"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-mq/troupe/actors/security/preauth"
	"github.com/troupe-mq/troupe/actors/web/internal/httplimit"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// startEchoServer starts a server that echoes request bodies and returns its address.
func startEchoServer(t *testing.T) string {
	t.Helper()
	s := newTestServer(t)
	s.Serve(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.Copy(w, r.Body) }),
		nil, newMemory())
	t.Cleanup(func() { _ = s.Close() })
	return s.Address().String()
}

// Headers are limited, because they use memory before authentication.
func TestHeaderSizeLimit(t *testing.T) {
	addr := startEchoServer(t)
	for size, want := range map[int]int{
		maxHeaderBytes / 2: http.StatusOK,
		2 * maxHeaderBytes: http.StatusRequestHeaderFieldsTooLarge,
	} {
		r, err := http.NewRequest(http.MethodGet, "http://"+addr, nil)
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Cookie", strings.Repeat("x", size))
		resp, err := http.DefaultTransport.RoundTrip(r)
		if err != nil {
			t.Fatal(err)
		}
		if resp.Body.Close(); resp.StatusCode != want {
			t.Errorf("%d-byte header: got status %d, want %d", size, resp.StatusCode, want)
		}
	}
}

// Oversized and incomplete bodies are rejected.
func TestBodySizeAndTimeLimits(t *testing.T) {
	t.Parallel()
	const maxBodyBytes = httplimit.MaxUnauthenticatedBodyBytes
	addr := startEchoServer(t)
	for size, want := range map[int]int{
		10:               http.StatusOK,
		maxBodyBytes:     http.StatusOK,
		maxBodyBytes + 1: http.StatusRequestEntityTooLarge,
	} {
		resp, err := http.Post("http://"+addr, "text/plain", strings.NewReader(strings.Repeat("x", size)))
		if err != nil {
			t.Fatal(err)
		}
		if body, _ := io.ReadAll(resp.Body); resp.StatusCode != want || want == http.StatusOK && len(body) != size {
			t.Errorf("%d-byte body: unexpected status %d with %d bytes", size, resp.StatusCode, len(body))
		}
	}
	c, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	c.SetDeadline(polltest.Deadline())
	if _, err := io.WriteString(c, "POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 10\r\n\r\nhello"); err != nil {
		t.Fatal(err)
	}
	if resp, err := io.ReadAll(c); err != nil || !strings.Contains(string(resp), "400 Bad Request") {
		t.Errorf("incomplete body: got %s, %v; want status 400", resp, err)
	}
}

// startTLSServer starts a TLS server and returns it with a function that dials it.
func startTLSServer(t *testing.T, log slog.Handler) (*Server, func() (*tls.Conn, error)) {
	t.Helper()
	certSource := httptest.NewTLSServer(nil) // for its certificate
	certSource.Close()
	s, err := Listen("127.0.0.1:0", slog.New(log))
	if err != nil {
		t.Fatal(err)
	}
	s.Serve(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), certSource.TLS, newMemory())
	t.Cleanup(func() { _ = s.Close() })
	return s, func() (*tls.Conn, error) {
		return tls.DialWithDialer(&net.Dialer{Timeout: polltest.HangTimeout}, "tcp", s.Address().String(),
			&tls.Config{InsecureSkipVerify: true})
	}
}

// TLS handshakes wait for a slot, but requests on established connections do not.
func TestHandshakeLimitDoesNotBlockRequests(t *testing.T) {
	s, dial := startTLSServer(t, slog.DiscardHandler)
	conn, err := dial()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	conn.SetDeadline(polltest.Deadline())
	responses := bufio.NewReader(conn)
	roundTrip := func() {
		// ReadResponse reports failures
		_, _ = io.WriteString(conn, "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n")
		if _, err := http.ReadResponse(responses, nil); err != nil {
			t.Fatal(err)
		}
	}
	roundTrip()
	for range preauth.HalfCPUs() {
		s.listener.handshakes.Acquire(netip.Addr{}, nil)
	}
	dialed := make(chan error, 1)
	go func() { _, err := dial(); dialed <- err }()
	for end := time.Now().Add(100 * time.Millisecond); time.Now().Before(end); {
		roundTrip()
	}
	if len(dialed) > 0 {
		t.Fatalf("handshake completed without a free slot: %v", <-dialed)
	}
	s.listener.handshakes.Release()
	if err := <-dialed; err != nil {
		t.Error(err)
	}
}

// Failed handshakes do not hold their slots while the log is blocked.
func TestStalledLogDoesNotBlockHandshakes(t *testing.T) {
	read, log := io.Pipe()
	defer read.Close()
	s, dial := startTLSServer(t, slog.NewTextHandler(log, nil))
	for range preauth.HalfCPUs() + 1 {
		c, err := net.Dial("tcp", s.Address().String())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		c.SetDeadline(polltest.Deadline())
		_, _ = io.WriteString(c, "no TLS") // the read reports failures
		if _, err := io.ReadAll(c); os.IsTimeout(err) {
			t.Fatal("non-TLS connection was not closed")
		}
	}
	if _, err := dial(); err != nil {
		t.Error(err)
	}
	if line, err := bufio.NewReader(read).ReadString('\n'); !strings.Contains(line, "TLS handshake error") {
		t.Errorf("got log line %q, %v; want a handshake error", line, err)
	}
}

// evictUnprotected opens enough connections to evict every unprotected connection.
func (l pipeListener) evictUnprotected() {
	for range maxConnections {
		l.dial()
	}
	synctest.Wait()
}

func TestHandshakeInProgressIsNotEvicted(t *testing.T) {
	certSource := httptest.NewTLSServer(nil)
	certSource.Close()

	synctest.Test(t, func(t *testing.T) {
		_, l := servePipes(t, certSource.TLS, func(http.ResponseWriter, *http.Request) {})
		raw := l.dial()
		defer raw.Close()
		evict := func(tls.ConnectionState) error {
			l.evictUnprotected()
			return nil
		}

		err := tls.Client(raw, &tls.Config{InsecureSkipVerify: true, VerifyConnection: evict}).Handshake()

		if err != nil {
			t.Errorf("handshake during evictions: %v", err)
		}
	})
}

// The first request includes any password check. Later requests cannot retain the protection.
func TestOnlyFirstRequestIsProtectedFromEviction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		respond := make(chan struct{})
		_, l := servePipes(t, nil, func(http.ResponseWriter, *http.Request) { <-respond })
		c := l.dial()
		defer c.Close()

		for request, want := range []int{http.StatusOK, 0} {
			_, _ = io.WriteString(c, "GET / HTTP/1.1\r\nHost: x\r\n\r\n") // readStatus reports failures
			synctest.Wait()
			l.evictUnprotected()
			respond <- struct{}{}

			if got := readStatus(c); got != want {
				t.Errorf("request %d: got status %d, want %d", request, got, want)
			}
		}
	})
}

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
	"time"

	"github.com/troupe-mq/troupe/actors/security/preauth"
)

// answering is the address of a server that answers with what it was sent.
func answering(t *testing.T) string {
	t.Helper()
	s := listen(t)
	s.Serve(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.Copy(w, r.Body) }), nil)
	t.Cleanup(func() { _ = s.Close() })
	return s.Address().String()
}

// A head is small: everybody who connects may send one, whose memory is taken while it arrives.
func TestHeadsAreSmall(t *testing.T) {
	at := answering(t)
	for size, want := range map[int]int{largestHead / 2: http.StatusOK, 2 * largestHead: http.StatusRequestHeaderFieldsTooLarge} {
		r, err := http.NewRequest(http.MethodGet, "http://"+at, nil)
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Cookie", strings.Repeat("x", size))
		answer, err := http.DefaultTransport.RoundTrip(r)
		if err != nil {
			t.Fatal(err)
		}
		if answer.Body.Close(); answer.StatusCode != want {
			t.Errorf("a head of %d bytes is answered %d, want %d", size, answer.StatusCode, want)
		}
	}
}

// A body is whole and small, or nobody waits for it.
func TestBodiesArriveOrAreRefused(t *testing.T) {
	at := answering(t)
	for size, want := range map[int]int{10: http.StatusOK, largestBody: http.StatusOK, largestBody + 1: http.StatusRequestEntityTooLarge} {
		answer, err := http.Post("http://"+at, "text/plain", strings.NewReader(strings.Repeat("x", size)))
		if err != nil {
			t.Fatal(err)
		}
		if body, _ := io.ReadAll(answer.Body); answer.StatusCode != want || want == http.StatusOK && len(body) != size {
			t.Errorf("%d bytes are answered %d with %d", size, answer.StatusCode, len(body))
		}
	}
	for size, want := range map[int]int{largestForm: http.StatusOK, largestForm + 1: http.StatusRequestEntityTooLarge} {
		answer, err := http.Post("http://"+at+"/console/topics", "text/plain", strings.NewReader(strings.Repeat("x", size)))
		if err != nil {
			t.Fatal(err)
		}
		if answer.Body.Close(); answer.StatusCode != want {
			t.Errorf("a form of %d bytes is answered %d", size, answer.StatusCode)
		}
	}
	s := httptest.NewServer(whole(http.NotFoundHandler(), 50*time.Millisecond))
	defer s.Close()
	c, err := net.Dial("tcp", s.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	c.SetDeadline(time.Now().Add(time.Minute))
	if _, err := io.WriteString(c, "POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 10\r\n\r\nhello"); err != nil {
		t.Fatal(err)
	}
	if answer, err := io.ReadAll(c); err != nil || !strings.Contains(string(answer), "400 Bad Request") {
		t.Errorf("half a body: %s, %v", answer, err)
	}
}

// encrypted is a server by TLS that logs to a handler, and what shakes hands with it.
func encrypted(t *testing.T, log slog.Handler) (*Server, func() (*tls.Conn, error)) {
	t.Helper()
	known := httptest.NewTLSServer(nil) // for its certificate
	known.Close()
	s, err := Listen("127.0.0.1:0", slog.New(log))
	if err != nil {
		t.Fatal(err)
	}
	s.Serve(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), known.TLS)
	t.Cleanup(func() { _ = s.Close() })
	return s, func() (*tls.Conn, error) {
		return tls.DialWithDialer(&net.Dialer{Timeout: time.Minute}, "tcp", s.Address().String(), &tls.Config{InsecureSkipVerify: true})
	}
}

// Handshakes of TLS wait for their turn, and requests of who has shaken hands do not.
func TestHandshakesWaitAndRequestsDoNot(t *testing.T) {
	s, shake := encrypted(t, slog.DiscardHandler)
	in, err := shake()
	if err != nil {
		t.Fatal(err)
	}
	defer in.Close()
	in.SetDeadline(time.Now().Add(time.Minute))
	answers := bufio.NewReader(in)
	asks := func() {
		_, _ = io.WriteString(in, "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n") // the answer tells
		if _, err := http.ReadResponse(answers, nil); err != nil {
			t.Fatal(err)
		}
	}
	asks()
	for range preauth.HalfTheProcessors() {
		s.listener.handshakes.Take(netip.Addr{}, nil)
	}
	shaken := make(chan error, 1)
	go func() { _, err := shake(); shaken <- err }()
	for end := time.Now().Add(100 * time.Millisecond); time.Now().Before(end); {
		asks()
	}
	if len(shaken) > 0 {
		t.Fatalf("a handshake had no turn, and ended: %v", <-shaken)
	}
	s.listener.handshakes.Give()
	if err := <-shaken; err != nil {
		t.Error(err)
	}
}

// A log that takes nothing keeps nobody from shaking hands, whoever has failed to before.
func TestAStalledLogKeepsNoTurn(t *testing.T) {
	read, log := io.Pipe()
	defer read.Close()
	s, shake := encrypted(t, slog.NewTextHandler(log, nil))
	for range preauth.HalfTheProcessors() + 1 {
		c, err := net.Dial("tcp", s.Address().String())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		c.SetDeadline(time.Now().Add(30 * time.Second))
		_, _ = io.WriteString(c, "no TLS") // the read tells
		if _, err := io.ReadAll(c); os.IsTimeout(err) {
			t.Fatal("who speaks no TLS is not closed")
		}
	}
	if _, err := shake(); err != nil {
		t.Error(err)
	}
	if line, err := bufio.NewReader(read).ReadString('\n'); !strings.Contains(line, "TLS handshake error") {
		t.Errorf("the log has %q, %v", line, err)
	}
}

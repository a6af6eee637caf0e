package httpapi

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/troupe-mq/troupe/actors/internal/reqmem"
	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/actors/security/preauth"
	"github.com/troupe-mq/troupe/actors/web/internal/httplimit"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

const testBudgetBytes = 1 << 20

func newMemory() server.HTTPMemory {
	return server.HTTPMemory{
		Login: reqmem.NewBudget(testBudgetBytes, nil), Requests: reqmem.NewBudget(testBudgetBytes, nil),
	}
}

func TestIncompleteHeadersPauseAtLoginBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		budget := newMemory().Login
		listener := &limitedListener{limiter: preauth.NewLimiter[*limitedConn](maxConnections)}
		var parsed atomic.Int64
		var conns []net.Conn
		send := func(text string) {
			client, accepted := net.Pipe()
			raw := &limitedConn{Conn: accepted, listener: listener}
			c := &meteredConn{Conn: raw, raw: raw}
			c.openAccount(t.Context(), budget)
			conns = append(conns, c)
			go func() { _, _ = io.WriteString(client, text) }()
			go func() {
				for buffer := make([]byte, 4096); ; {
					n, err := c.Read(buffer)
					if err != nil {
						return
					}
					parsed.Add(int64(n))
				}
			}()
			synctest.Wait()
		}
		fields := strings.Repeat("abc:\n", 13_000)
		for range 20 {
			send(fields)
		}
		if got := parsed.Swap(0); got != int64(len(fields)) {
			t.Errorf("the parser received %d bytes, want only the first request's %d", got, len(fields))
		}
		send("GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n")
		if parsed.Load() == 0 {
			t.Error("a probe from the same address is blocked")
		}
		for _, c := range conns {
			c.Close()
		}
		if budget.Used() != 0 {
			t.Errorf("closed connections hold %d bytes", budget.Used())
		}
	})
}

func TestHeaderFieldLimit(t *testing.T) {
	addr := startEchoServer(t)
	for fields, want := range map[int]int{
		maxHeaderFields: http.StatusOK, maxHeaderFields + 1: http.StatusRequestHeaderFieldsTooLarge,
	} {
		r, _ := http.NewRequest(http.MethodGet, "http://"+addr, nil)
		r.Header = http.Header{"User-Agent": {"test"}, "Accept-Encoding": {"identity"}}
		for len(r.Header) < fields {
			r.Header.Set(fmt.Sprint("X", len(r.Header)), "x")
		}
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if resp.StatusCode != want {
			t.Errorf("%d fields: got status %d, want %d", fields, resp.StatusCode, want)
		}
	}
}

func TestRequestIsChargedUntilResponseIsRead(t *testing.T) {
	const responseBytes = 64 << 20 // exceeds the socket buffers
	s, memory := newTestServer(t), newMemory()
	defer s.Close()
	s.Serve(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write(make([]byte, responseBytes))
	}), nil, memory)
	form := strings.Repeat("a&", 10_000)
	resp, err := http.Post("http://"+s.Address().String(), "text/plain", strings.NewReader(form))
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if memory.Login.Used() < httplimit.FieldMemory([]byte(form)) || memory.Requests.Used() < responseBytes {
		t.Errorf("charged %d bytes for the form and %d for the response", memory.Login.Used(), memory.Requests.Used())
	}
	_, _ = io.Copy(io.Discard, resp.Body)
	polltest.Eventually(t, "the idle connection holds no memory", func(context.Context) error {
		if used := memory.Login.Used() + memory.Requests.Used(); used != 0 {
			return fmt.Errorf("%d bytes", used)
		}
		return nil
	})
}

func TestStalledScrapesDoNotBlockOtherClients(t *testing.T) {
	for _, public := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			var running atomic.Int64
			stall := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				running.Add(1)
				<-r.Context().Done()
			})
			h := Handler(Options{Metrics: stall, PublicMetrics: public})
			for _, source := range []string{"192.0.2.1:1", "192.0.2.2:1"} {
				for range httplimit.MaxRequests {
					r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/metrics", nil)
					r.RemoteAddr = source
					go h.ServeHTTP(httptest.NewRecorder(), r)
				}
				synctest.Wait()
				if got := running.Swap(0); got != httplimit.MaxRequestsPerClient {
					t.Errorf("public=%t: %s runs %d scrapes", public, source, got)
				}
			}
		})
	}
}

func TestPlaintextRequestToTLSPortIsExplained(t *testing.T) {
	s, _ := startTLSServer(t, slog.DiscardHandler)
	resp, err := http.Get("http://" + s.Address().String())
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if body, _ := io.ReadAll(resp.Body); !strings.Contains(string(body), "HTTP request to an HTTPS server") {
		t.Errorf("got status %d and %q", resp.StatusCode, body)
	}
}

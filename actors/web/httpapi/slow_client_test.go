package httpapi

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-mq/troupe/actors/internal/reqmem"
	"github.com/troupe-mq/troupe/actors/internal/stall"
	"github.com/troupe-mq/troupe/actors/security/preauth"
	"github.com/troupe-mq/troupe/actors/web/internal/httplimit"
)

// pipeListener accepts in-memory connections, which work with the clock of synctest.
type pipeListener chan net.Conn

func (l pipeListener) Addr() net.Addr { return &net.TCPAddr{} }
func (l pipeListener) Close() error   { close(l); return nil }

func (l pipeListener) Accept() (net.Conn, error) {
	if c, ok := <-l; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (l pipeListener) dial() net.Conn {
	client, accepted := net.Pipe()
	l <- accepted
	return client
}

// post sends the headers of a request on a new connection.
func (l pipeListener) post(path string, bodyBytes int) net.Conn {
	c := l.dial()
	_, _ = fmt.Fprintf(c, "POST %s HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n", path, bodyBytes)
	synctest.Wait()
	return c
}

// advanceClock advances the clock of synctest and runs the timers that expire.
func advanceClock(d time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	defer cancel()
	<-ctx.Done()
	synctest.Wait()
}

func servePipes(t *testing.T, config *tls.Config, h http.HandlerFunc) (*Server, pipeListener) {
	s, l := newTestServer(t), make(pipeListener)
	_ = s.listener.Close()
	s.listener.Listener = l
	s.ServeStreaming(h, config, newMemory())
	t.Cleanup(func() {
		_ = s.Close()
		advanceClock(time.Second) // net/http lingers after an incomplete body
	})
	return s, l
}

// readStatus returns the status of the next response, or 0 if there is none.
func readStatus(c net.Conn) int {
	resp, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		return 0
	}
	defer resp.Body.Close()
	return resp.StatusCode
}

// repeatTransfer reads or writes size bytes per interval until it fails.
func repeatTransfer(ctx context.Context, transfer func([]byte) (int, error), size int, interval time.Duration) {
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for b, err := make([]byte, size), error(nil); err == nil; {
		select {
		case <-ticker.C:
			_, err = transfer(b)
		case <-ctx.Done():
			return
		}
	}
}

// holdingHandler holds a slot of the client that the path names, and memoryBytes, during its
// transfers. The response is large unless the request has a query.
func holdingHandler(memoryBytes int64) http.HandlerFunc {
	slots, response := httplimit.NewSlots(), make([]byte, httplimit.TransferBytes*100)
	return func(w http.ResponseWriter, r *http.Request) {
		release, err := slots.Acquire(r.Context(), r.URL.Path)
		if err != nil {
			return
		}
		defer release()
		_, _ = reqmem.Reserve(r.Context(), memoryBytes)
		_, err = httplimit.ReadBody(r.Context(), w, r, r.ContentLength)
		if err != nil {
			w.WriteHeader(http.StatusBadRequest)
		} else if r.URL.RawQuery == "" {
			_, _ = w.Write(response)
		}
	}
}

func TestSlowClientsYieldToWaitingRequests(t *testing.T) {
	for name, held := range map[string]struct {
		requests, clients int
		memoryBytes       int64
	}{
		"memory":       {1, 1, 2 * testBudgetBytes},
		"client slots": {httplimit.MaxRequestsPerClient, 1, 0},
		"route slots":  {httplimit.MaxRequests, httplimit.MaxRequests, 0},
	} {
		for behavior, tc := range map[string]struct {
			bodyBytes                           int
			readInterval, uncontended, wantWait time.Duration
		}{
			"no reads":   {0, time.Hour, 0, httplimit.StallTimeout},
			"no body":    {1, time.Hour, 0, httplimit.StallTimeout},
			"slow reads": {0, 333 * time.Millisecond, 2 * httplimit.BlockingTimeout, httplimit.BlockingTimeout},
		} {
			synctest.Test(t, func(t *testing.T) {
				_, l := servePipes(t, nil, holdingHandler(held.memoryBytes))
				for i := range held.requests {
					c := l.post(fmt.Sprint("/", i%held.clients), tc.bodyBytes)
					go repeatTransfer(t.Context(), c.Read, httplimit.TransferBytes, tc.readInterval)
				}
				advanceClock(tc.uncontended)
				start := time.Now()
				status := readStatus(l.post("/0?small", 0))
				if waited := time.Since(start); status != http.StatusOK || waited != tc.wantWait {
					t.Errorf("%s, %s: status %d after %v, want 200 after %v",
						name, behavior, status, waited, tc.wantWait)
				}
			})
		}
	}
}

func TestHandshakeReadTimeoutExcludesQueueing(t *testing.T) {
	certSource := httptest.NewTLSServer(nil)
	certSource.Close()
	for queued, want := range map[time.Duration]int{
		handshakeTimeout - time.Second: http.StatusOK, handshakeTimeout + time.Second: 0,
	} {
		synctest.Test(t, func(t *testing.T) {
			s, l := servePipes(t, certSource.TLS, func(http.ResponseWriter, *http.Request) {})
			start := time.Now()
			_, _ = io.ReadAll(l.dial())
			if waited := time.Since(start); waited != handshakeStepTimeout {
				t.Errorf("a silent client was disconnected after %v, want %v", waited, handshakeStepTimeout)
			}
			for range preauth.HalfCPUs() {
				s.listener.handshakes.Acquire(netip.Addr{}, nil)
			}
			time.AfterFunc(queued, s.listener.handshakes.Release)
			raw := l.dial()
			defer raw.Close()
			c := tls.Client(raw, &tls.Config{InsecureSkipVerify: true})
			_, _ = io.WriteString(c, "GET / HTTP/1.1\r\nHost: x\r\n\r\n")
			if got := readStatus(c); got != want {
				t.Errorf("queued for %v: got status %d, want %d", queued, got, want)
			}
		})
	}
}

func TestBodyTimeoutDependsOnRate(t *testing.T) {
	const rate = stall.MinBytesPerSecond
	for name, tc := range map[string]struct {
		size     int
		interval time.Duration
		want     int
	}{
		"minimum rate":  {rate, time.Second, http.StatusOK},
		"half the rate": {rate / 2, time.Second, http.StatusBadRequest},
		"long pauses":   {10 * rate, httplimit.ReadTimeout + time.Second, http.StatusBadRequest},
	} {
		synctest.Test(t, func(t *testing.T) {
			_, l := servePipes(t, nil, holdingHandler(0))
			c := l.post("/?small", 30*rate)
			defer c.Close()
			go repeatTransfer(t.Context(), c.Write, tc.size, tc.interval)
			if got := readStatus(c); got != tc.want {
				t.Errorf("%s: got status %d, want %d", name, got, tc.want)
			}
		})
	}
}

func TestResponseTimeoutDependsOnRate(t *testing.T) {
	const rate = stall.MinBytesPerSecond
	for name, tc := range map[string]struct {
		size      int
		interval  time.Duration
		wantError bool
		maxTime   time.Duration
	}{
		"minimum rate":  {rate, time.Second, false, 10 * time.Minute},
		"half the rate": {rate / 2, time.Second, true, 2 * writeTimeout},
		"no reads":      {1, time.Hour, true, writeTimeout},
	} {
		synctest.Test(t, func(t *testing.T) {
			result := make(chan error, 1)
			_, l := servePipes(t, nil, func(w http.ResponseWriter, _ *http.Request) {
				_, err := w.Write(make([]byte, 200*rate))
				result <- err
			})

			start := time.Now()
			c := l.post("/", 0)
			defer c.Close()
			readFull := func(b []byte) (int, error) { return io.ReadFull(c, b) }
			go repeatTransfer(t.Context(), readFull, tc.size, tc.interval)

			if err := <-result; (err != nil) != tc.wantError {
				t.Errorf("%s: got error %v, want an error: %t", name, err, tc.wantError)
			}
			if elapsed := time.Since(start); elapsed > tc.maxTime {
				t.Errorf("%s: the response ended after %v, want at most %v", name, elapsed, tc.maxTime)
			}
		})
	}
}

//go:build s3

package s3test

import (
	"io"
	"log"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"time"
)

// Fault is the failure of one request.
type Fault int

// Faults that the proxy can inject.
const (
	none     Fault = iota
	SlowDown       // responds with status 503
	Stall          // never responds
	Truncate       // executes the request, then closes the connection during the response
)

// Proxy forwards requests to the server. It preserves the Host header, which is signed.
type Proxy struct {
	forward *httputil.ReverseProxy

	mu                        sync.Mutex
	latency                   time.Duration
	faults                    []Fault
	every, requests, injected int
	markerRequests            int
}

func newProxy(target *url.URL) *Proxy {
	forward := httputil.NewSingleHostReverseProxy(target)
	forward.Transport = &http.Transport{MaxIdleConnsPerHost: 64, DisableCompression: true}
	forward.ErrorLog = log.New(io.Discard, "", 0)
	forward.BufferPool = &bufferPool{sync.Pool{New: func() any { return new(copyBuffer) }}}
	return &Proxy{forward: forward}
}

// copyBuffer is larger than the default, which reduces the proxy's share of the CPU time in
// measurements.
type copyBuffer [256 << 10]byte

type bufferPool struct{ pool sync.Pool }

func (p *bufferPool) Get() []byte  { return p.pool.Get().(*copyBuffer)[:] }
func (p *bufferPool) Put(b []byte) { p.pool.Put((*copyBuffer)(b)) }

// Requests returns the number of received requests, except those for a cluster's marker object,
// which its metadata leader renews periodically.
func (p *Proxy) Requests() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.requests - p.markerRequests
}

// Inject fails every nth request, rotating through faults. Without faults, it ends the injection.
func (p *Proxy) Inject(n int, faults ...Fault) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.every = n
	p.faults = faults
}

// SetLatency delays each request by d.
func (p *Proxy) SetLatency(d time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.latency = d
}

// Injected returns the number of injected faults.
func (p *Proxy) Injected() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.injected
}

func (p *Proxy) nextRequest(r *http.Request) (Fault, time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()

	if strings.Contains(r.URL.Path, "/marker") {
		p.markerRequests++
	}
	p.requests++

	if len(p.faults) == 0 || p.requests%p.every != 0 {
		return none, p.latency
	}
	p.injected++
	return p.faults[p.injected%len(p.faults)], p.latency
}

// ServeHTTP implements http.Handler.
func (p *Proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	fault, latency := p.nextRequest(r)
	time.Sleep(latency) //nolint:forbidigo // injected latency

	switch fault {
	case SlowDown:
		http.Error(w, "<Error><Code>SlowDown</Code></Error>", http.StatusServiceUnavailable)
	case Stall:
		_, _ = io.Copy(io.Discard, r.Body) // The server detects a closed connection only after the body.
		<-r.Context().Done()
	case Truncate:
		p.forward.ServeHTTP(truncatingWriter{w}, r)
		panic(http.ErrAbortHandler) // A response without a body is lost entirely.
	default:
		p.forward.ServeHTTP(w, r)
	}
}

// truncatingWriter sends half of the first write and aborts the response.
type truncatingWriter struct{ http.ResponseWriter }

func (w truncatingWriter) Write(b []byte) (int, error) {
	_, _ = w.ResponseWriter.Write(b[:len(b)/2])
	_ = http.NewResponseController(w.ResponseWriter).Flush()
	panic(http.ErrAbortHandler)
}

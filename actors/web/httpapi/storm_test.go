package httpapi

import (
	"context"
	"crypto/tls"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-mq/troupe/actors/web/internal/httplimit"
)

// A host that starts hundreds of schema registry clients together is slow at each of their steps.
func TestBurstOfSlowTLSClientsIsServed(t *testing.T) {
	const clients = maxConnections/2 + 10 // more than the limiter can protect
	certSource := httptest.NewTLSServer(nil)
	certSource.Close()

	synctest.Test(t, func(t *testing.T) {
		_, l := servePipes(t, certSource.TLS, func(http.ResponseWriter, *http.Request) {})
		awaitCPU := func() { // advanceClock does not support concurrent callers
			ctx, cancel := context.WithTimeout(t.Context(), 2*httplimit.ReadTimeout)
			defer cancel()
			<-ctx.Done()
		}
		request := func() (status int) {
			raw := l.dial()
			defer raw.Close()
			c := tls.Client(raw, &tls.Config{InsecureSkipVerify: true})

			awaitCPU()
			_ = c.Handshake() // readStatus reports failures
			awaitCPU()
			_, _ = io.WriteString(c, "GET / HTTP/1.1\r\nHost: x\r\n\r\n")
			return readStatus(c)
		}

		statuses := make(chan int)
		for range clients {
			go func() { statuses <- request() }()
		}

		served := 0
		for range clients {
			if <-statuses == http.StatusOK {
				served++
			}
		}
		if served != clients {
			t.Errorf("served %d clients, want %d", served, clients)
		}
	})
}

// Headers hold login memory, so they do not share the longer timeout of the handshake.
func TestIncompleteHeadersAfterHandshakeTimeOut(t *testing.T) {
	certSource := httptest.NewTLSServer(nil)
	certSource.Close()

	synctest.Test(t, func(t *testing.T) {
		_, l := servePipes(t, certSource.TLS, func(http.ResponseWriter, *http.Request) {})
		raw := l.dial()
		defer raw.Close()
		c := tls.Client(raw, &tls.Config{InsecureSkipVerify: true})

		start := time.Now()
		if _, err := io.WriteString(c, "GET / HTTP/1.1\r\n"); err != nil {
			t.Fatal(err)
		}
		_, _ = io.ReadAll(c) // It ends when the server disconnects.

		if got := time.Since(start); got != httplimit.ReadTimeout {
			t.Errorf("disconnected after %v, want %v", got, httplimit.ReadTimeout)
		}
	})
}

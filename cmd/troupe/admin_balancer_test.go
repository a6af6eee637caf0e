package main

import (
	"encoding/pem"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
)

// droppingListener closes its first connections, like a load balancer that selects a stopped node.
type droppingListener struct {
	net.Listener
	drops int
}

func (l *droppingListener) Accept() (net.Conn, error) {
	for ; l.drops > 0; l.drops-- {
		if conn, err := l.Listener.Accept(); err == nil {
			conn.Close()
		}
	}
	return l.Listener.Accept()
}

func TestAdminRequestIsRepeatedAfterClosedConnection(t *testing.T) {
	for name, tc := range map[string]struct {
		method                string
		droppedConnections    int
		abortedRequests, want int32
		wantError             bool
	}{
		"change that was not sent": {method: http.MethodPost, droppedConnections: 2, want: 1},
		"change that was sent":     {method: http.MethodPost, abortedRequests: 1, want: 1, wantError: true},
		"read that was sent":       {method: http.MethodGet, abortedRequests: 1, want: 2},
	} {
		t.Run(name, func(t *testing.T) {
			var requests atomic.Int32
			server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				if requests.Add(1) <= tc.abortedRequests {
					panic(http.ErrAbortHandler)
				}
				io.WriteString(w, "{}")
			}))
			server.Listener = &droppingListener{Listener: server.Listener, drops: tc.droppedConnections}
			server.StartTLS()
			defer server.Close()

			client := adminClient{address: server.URL, caFile: filepath.Join(t.TempDir(), "ca.crt")}
			ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
			if err := os.WriteFile(client.caFile, ca, 0o600); err != nil {
				t.Fatal(err)
			}

			_, err := client.requestBytes(t.Context(), tc.method, "/admin/test", nil)

			if failed := err != nil; failed != tc.wantError {
				t.Errorf("got the error %v, want failure = %t", err, tc.wantError)
			}
			if got := requests.Load(); got != tc.want {
				t.Errorf("got %d requests, want %d", got, tc.want)
			}
		})
	}
}

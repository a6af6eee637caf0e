//go:build long

package httpapi

import (
	"io"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors/web/internal/httplimit"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// The tests in this file need more than 1,024 file descriptors.

// Idle connections cannot lock out new clients.
func TestConnectionLimitEvictsOldest(t *testing.T) {
	addr := startEchoServer(t)
	var first net.Conn
	for i := range maxConnections + 1 {
		c, err := net.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if i == 0 {
			first = c
		}
	}

	// The bound is below the header timeout, which would also close the connection.
	first.SetReadDeadline(time.Now().Add(polltest.LatencyBound(httplimit.ReadTimeout / 2)))
	if _, err := first.Read(make([]byte, 1)); err != io.EOF {
		t.Errorf("read from oldest connection: got %v, want EOF", err)
	}
	if resp, err := http.Get("http://" + addr); err != nil || resp.StatusCode != http.StatusOK {
		t.Errorf("%v, %v", resp, err)
	}
}

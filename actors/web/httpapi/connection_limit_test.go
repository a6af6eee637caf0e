//go:build long

package httpapi

import (
	"io"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors/web/internal/httplimit"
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
	first.SetReadDeadline(time.Now().Add(httplimit.ReadTimeout / 2)) // before the header timeout closes it
	if _, err := first.Read(make([]byte, 1)); err != io.EOF {
		t.Errorf("read from oldest connection: got %v, want EOF", err)
	}
	if resp, err := http.Get("http://" + addr); err != nil || resp.StatusCode != http.StatusOK {
		t.Errorf("%v, %v", resp, err)
	}
}

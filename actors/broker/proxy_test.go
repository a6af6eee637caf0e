package broker_test

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"testing"

	"github.com/troupe-mq/troupe/actors/broker"
	"github.com/troupe-mq/troupe/actors/broker/registryhook"
	"github.com/troupe-mq/troupe/storage/memory"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// requestThroughProxy sends an anonymous request after a PROXY header, and returns the status.
func requestThroughProxy(t *testing.T, address, header, path string) int {
	t.Helper()
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	conn.SetDeadline(polltest.Deadline())

	fmt.Fprintf(conn, "%s\r\nGET %s HTTP/1.1\r\nHost: localhost\r\n\r\n", header, path)
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	return resp.StatusCode
}

// This node serves local requests without a login, and its proxy is on the same machine.
func TestProxiedHTTPRequestIsNeverLocal(t *testing.T) {
	b := startSingleBroker(t, memory.New(), func(c *broker.Config) {
		c.Settings = map[string]string{"listener.name.https.proxy.protocol.addresses": "127.0.0.1"}
		hooksOf(c).Registry = registryhook.New("127.0.0.1:0")
	})
	defer stopBrokers(t, b)

	for _, header := range []string{
		"PROXY TCP4 192.0.2.1 127.0.0.1 1 2", "PROXY TCP4 127.0.0.1 127.0.0.1 1 2", "PROXY TCP6 ::1 ::1 1 2",
		"PROXY TCP6 ::ffff:127.0.0.1 ::1 1 2", "PROXY UNKNOWN",
	} {
		for path, want := range map[string]int{
			"/healthz": http.StatusOK, "/admin/status": http.StatusUnauthorized, "/console/": http.StatusForbidden,
			"/debug/pprof/": http.StatusForbidden,
		} {
			if got := requestThroughProxy(t, b.Addresses().HTTP, header, path); got != want {
				t.Errorf("%s, %s: got status %d, want %d", header, path, got, want)
			}
		}
		if got := requestThroughProxy(t, b.RegistryAddress(), header, "/subjects"); got != http.StatusUnauthorized {
			t.Errorf("%s, registry: got status %d, want 401", header, got)
		}
	}
}

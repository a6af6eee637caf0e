package server

import (
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// isServed reports whether the server responds to a request on c.
func isServed(c client) bool {
	if _, err := c.Write(encode(kmsg.NewPtrMetadataRequest(), 12, 1)); err != nil {
		return false
	}
	n, _ := c.Read(make([]byte, 4))
	return n > 0
}

func TestConnectionsLeaveDescriptorsForTheStore(t *testing.T) {
	probe, err := os.Open(os.DevNull)
	if err != nil {
		t.Fatal(err)
	}
	const clients = 40
	// both ends of a connection are in this process
	limit := 2*(int(probe.Fd())+2*clients) + minReservedDescriptors
	probe.Close()
	s, address, logged := startServer(t, Options{Descriptors: limit, MinIdleTime: time.Hour}, echo)
	upperBound := maxClientDescriptor(limit)
	var first client
	for range limit {
		c := dial(t, address)
		if first.Conn == nil {
			first = c
		}
		if !isServed(c) {
			if n := s.Connections(); n < clients/2 || descriptorOf(c.Conn) > limit {
				t.Errorf("client rejected at %d connections with a limit of %d descriptors", n, limit)
			}
			if !isServed(first) {
				t.Error("existing connection is no longer served")
			}
			polltest.Until(t, "rejection logged and counted", func() bool {
				return strings.Contains(logged.String(), "ulimit -n") && s.Stats().Rejected > 0
			})
			return
		}
	}
	t.Fatalf("no rejection at %d connections with maximum descriptor %d", s.Connections(), upperBound)
}

func TestMaxConnectionsPerAddress(t *testing.T) {
	s, address, logged := startServer(t, Options{MaxPerAddress: 3}, echo)
	var last client
	for range 3 {
		if last = dial(t, address); !isServed(last) {
			t.Fatal("connection rejected below the limit")
		}
	}
	if isServed(dial(t, address)) {
		t.Error("a fourth connection from one address is served")
	}
	last.Close()
	polltest.Until(t, "third connection closed", func() bool { return s.Connections() == 2 })
	if !isServed(dial(t, address)) {
		t.Error("replacement connection rejected")
	}
	if !strings.Contains(logged.String(), "max.connections.per.ip") || s.Stats().Rejected != 1 {
		t.Errorf("got %d rejections, want 1 logged rejection; log: %s", s.Stats().Rejected, logged)
	}
}

func TestDescriptorReserve(t *testing.T) {
	for limit, want := range map[int]int{0: 0, 100: 50, 512: 448, 1024: 896, 65536: 61440, 1 << 20: 1<<20 - 4096} {
		if got := maxClientDescriptor(limit); got != want {
			t.Errorf("maxClientDescriptor(%d) = %d, want %d", limit, got, want)
		}
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	limited := LimitDescriptors(l).(*descriptorLimitedListener)
	limited.maxDescriptor = 1 // rejects every connection
	go limited.Accept()
	c := dial(t, l.Addr().String())
	c.awaitClose()
}

package main

import (
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// hungAddress returns an address that accepts connections but never responds, like a stopped process.
func hungAddress(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l.Addr().String()
}

func TestKafkaClientSkipsHungSeed(t *testing.T) {
	b, ca := startSecureBroker(t, "")
	secure := []string{"security.protocol=SASL_SSL", "sasl.mechanism=PLAIN", "user=root", "pass=secret", "tls.ca=" + ca}
	for i, settings := range [][]string{nil, secure} {
		seeds := hungAddress(t) + "," + b.Addresses().Kafka[i].Advertised
		client, err := cli.NewTool("test", seeds, settings).Dial(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if n := len(client.SeedBrokers()); n != 1 {
			t.Errorf("got %d seeds, want 1", n)
		}
		client.Close()
	}
}

func TestAdminClientSkipsHungNode(t *testing.T) {
	longtest.Require(t)
	healthy := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer healthy.Close()
	for _, scheme := range []string{"http://", "https://"} {
		a := &adminClient{address: scheme + hungAddress(t) + "," + healthy.URL}
		if _, err := a.requestBytes(t.Context(), http.MethodPost, "/admin/unpin", nil); err != nil {
			t.Errorf("%s: %v", scheme, err)
		}
	}
}

func TestAdminClientResendsOnlyReads(t *testing.T) {
	var received atomic.Int32
	crashing := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/healthz" {
			received.Add(1)
			panic(http.ErrAbortHandler)
		}
	}))
	defer crashing.Close()
	a := &adminClient{address: crashing.URL + "," + crashing.URL}
	for method, want := range map[string]int32{http.MethodGet: 2 * cli.MaxConnectAttempts, http.MethodPost: 1} {
		_, err := a.requestBytes(t.Context(), method, "/admin/unpin", nil)
		if got := received.Swap(0); err == nil || got != want {
			t.Errorf("%s: got %d requests and error %v, want %d and an error", method, got, err, want)
		}
	}
}

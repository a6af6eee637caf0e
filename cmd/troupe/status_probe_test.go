package main

import (
	"crypto/tls"
	"encoding/binary"
	"encoding/json"
	"io"
	"net"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/protocol/adminapi"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// startProbedListener returns the address of a listener that passes one connection to serve. It
// uses TLS unless config is nil.
func startProbedListener(t *testing.T, config *tls.Config, serve func(net.Conn)) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })

	go func() {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		defer conn.Close()
		if config != nil {
			conn = tls.Server(conn, config)
		}
		serve(conn)
	}()
	return listener.Addr().String()
}

// respondToRequest sends a response without a body.
func respondToRequest(conn net.Conn) {
	var request struct{ Size, KeyAndVersion, CorrelationID int32 }
	if binary.Read(conn, binary.BigEndian, &request) == nil {
		binary.Write(conn, binary.BigEndian, []int32{4, request.CorrelationID})
		ignoreRequests(conn)
	}
}

func ignoreRequests(conn net.Conn) { io.Copy(io.Discard, conn) }

func TestFindUnreachableAddresses(t *testing.T) {
	server := httptest.NewTLSServer(nil)
	defer server.Close()
	certificates := server.TLS.Certificates

	for name, tc := range map[string]struct {
		tls       *tls.Config
		serve     func(net.Conn)
		timeout   time.Duration
		wantError string // empty if the address is reachable
	}{
		"plaintext": {serve: respondToRequest, timeout: polltest.HangTimeout},
		"TLS": {
			tls: &tls.Config{Certificates: certificates}, serve: respondToRequest, timeout: polltest.HangTimeout,
		},
		"mutual TLS": {
			tls:   &tls.Config{Certificates: certificates, ClientAuth: tls.RequireAnyClientCert},
			serve: respondToRequest, timeout: polltest.HangTimeout,
		},
		"silent": {serve: ignoreRequests, timeout: 50 * time.Millisecond, wantError: "no response within 50ms"},
		"another protocol": {
			serve: func(conn net.Conn) {
				io.WriteString(conn, "HTTP/1.1 400 Bad Request")
				ignoreRequests(conn)
			},
			timeout: polltest.HangTimeout, wantError: "connected, but the response is not from a Kafka listener",
		},
	} {
		t.Run(name, func(t *testing.T) {
			listener := adminapi.Listener{Address: startProbedListener(t, tc.tls, tc.serve), TLS: tc.tls != nil}
			nodes := []adminapi.NodeHealth{{Listeners: []adminapi.Listener{listener}}}

			got := ""
			for _, unreachable := range findUnreachableAddresses(t.Context(), nodes, tc.timeout) {
				got = unreachable.Error
			}

			if got != tc.wantError {
				t.Errorf("got error %q, want %q", got, tc.wantError)
			}
		})
	}
}

func TestStatusWarnsAboutUnreachableAddressWithoutFailing(t *testing.T) {
	const closed = "127.0.0.1:1"
	node := fixedHealth{cluster: clusterhealth.Cluster{Healthy: true, Nodes: []clusterhealth.Node{
		{ID: 2, Up: true, Listeners: []clusterhealth.Listener{{Name: "OUT", Address: closed}}},
	}}}

	text, err := runAdmin(t, node, "cluster", "status")

	if err != nil {
		t.Errorf("got error %v, want success", err)
	}
	if want := "unreachable from this machine: node 2, listener OUT, " + closed; !strings.Contains(text, want) {
		t.Errorf("got %q, want %q", text, want)
	}

	text, err = runAdmin(t, node, "cluster", "status", "--json")

	if err != nil {
		t.Errorf("got error %v with --json, want success", err)
	}
	var document struct {
		Healthy     bool                 `json:"healthy"`
		Unreachable []unreachableAddress `json:"unreachable_addresses"`
	}
	if err := json.Unmarshal([]byte(text), &document); err != nil {
		t.Fatalf("decode %q: %v", text, err)
	}
	if !document.Healthy {
		t.Errorf("got %s, want a healthy cluster", text)
	}
	if len(document.Unreachable) != 1 || document.Unreachable[0].Address != closed {
		t.Errorf("got unreachable addresses %+v, want only %s", document.Unreachable, closed)
	}
}

func TestStatusDoesNotWarnAboutListenerOfAnotherNetwork(t *testing.T) {
	const closed = "127.0.0.1:1"
	private := adminapi.Listener{Name: "PRIVATE", Address: closed}
	responsive := adminapi.Listener{Name: "PUBLIC", Address: startProbedListener(t, nil, respondToRequest)}
	nodes := []adminapi.NodeHealth{
		{ID: 1, Listeners: []adminapi.Listener{private, responsive}},
		{ID: 2, Listeners: []adminapi.Listener{private, {Name: "PUBLIC", Address: closed}}},
	}

	unreachable := findUnreachableAddresses(t.Context(), nodes, polltest.HangTimeout)
	var warning strings.Builder
	printUnreachableAddresses(&warning, unreachable)

	if len(unreachable) != 3 {
		t.Errorf("got %+v, want all three addresses for the JSON output", unreachable)
	}
	if want := "node 2, listener PUBLIC"; !strings.Contains(warning.String(), want) {
		t.Errorf("got %q, want %q", &warning, want)
	}
	if strings.Contains(warning.String(), private.Name) {
		t.Errorf("got %q, want no warning about the private listener", &warning)
	}
}

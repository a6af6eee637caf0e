package transport

import (
	"errors"
	"io"
	"os"
	"testing"

	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// http2Preface is the first data that a plaintext gRPC client sends.
const http2Preface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"

// speaksGRPC reports whether the server at address responds to a plaintext gRPC client.
func speaksGRPC(t *testing.T, address string) bool {
	t.Helper()
	c := dialTCP(t, address)
	defer c.Close()
	if _, err := io.WriteString(c, http2Preface); err != nil {
		t.Fatal(err)
	}

	_, err := c.Read(make([]byte, 1))
	if errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("%s neither responded nor closed the connection", address)
	}
	return err == nil
}

func TestSingleNodeRejectsConnectionsOnBothPorts(t *testing.T) {
	ca := newAuthority(t)
	for name, security := range map[string]Security{
		"without TLS":  {RejectWhileAlone: true},
		"optional TLS": {RejectWhileAlone: true, Identity: newTestIdentity(t, ca, ca, "here", 1), Stage: TLSOffered},
	} {
		t.Run(name, func(t *testing.T) {
			n := startSecure(t, 1, security)

			if speaksGRPC(t, n.address.Control) {
				t.Error("the control port accepted a connection")
			}
			if speaksGRPC(t, n.address.Bulk) {
				t.Error("the bulk port accepted a connection")
			}
			if !n.log.contains("peer.allow.anonymous") {
				t.Error("the log does not name the opt-out")
			}
		})
	}
}

// The first node of a cluster that has grown by joins is still configured as a single node.
func TestSingleNodeAcceptsConnectionsOnlyWhileItHasPeers(t *testing.T) {
	first := startSecure(t, 1, Security{RejectWhileAlone: true})
	second := startSecure(t, 2, Security{})

	connectPeers(first, second)
	polltest.Until(t, "an RPC from the member succeeds", func() bool { return tryEcho(second, first) })
	if !speaksGRPC(t, first.address.Bulk) {
		t.Error("the bulk port rejected a connection although the node has a peer")
	}

	first.RemovePeer(2)
	if speaksGRPC(t, first.address.Control) {
		t.Error("the control port accepted a connection after the last peer was removed")
	}
}

func TestSingleNodeWarnsWhenPeerOpensItsPorts(t *testing.T) {
	const warning = "no authentication on control.listen"
	secured := startSecure(t, 1, Security{RejectWhileAlone: true})
	unsecured := startSecure(t, 2, Security{})
	if secured.log.contains(warning) {
		t.Error("the secured node logged the warning without a peer")
	}

	connectPeers(secured, unsecured)

	if !secured.log.contains(warning) {
		t.Error("the secured node did not log the warning")
	}
	if unsecured.log.contains(warning) {
		t.Error("the unsecured node logged the warning")
	}
}

func TestSingleNodeDoesNotLogPortProbe(t *testing.T) {
	n := startSecure(t, 1, Security{RejectWhileAlone: true})

	c := dialTCP(t, n.address.Control)
	c.CloseWrite()
	if _, err := io.ReadAll(c); err != nil { // The server closes the connection after classifying it.
		t.Fatal(err)
	}

	if n.log.contains("rejected") {
		t.Error("a port probe was logged as a rejection")
	}
}

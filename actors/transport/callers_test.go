package transport

import (
	"errors"
	"io"
	"os"
	"testing"

	"github.com/troupe-mq/troupe/raft/metadata"
)

func TestCallerWatchRecordsUnexpectedPings(t *testing.T) {
	for name, c := range map[string]struct {
		from, to metadata.NodeID
		want     bool
	}{
		"initial member":             {from: 2, to: 1},
		"unknown node":               {from: 3, to: 1, want: true},
		"call for the address owner": {from: 2, to: 4, want: true},
	} {
		w := NewCallerWatch(1, []metadata.NodeID{2})

		w.recordPing(frame{kind: framePing, from: c.from, to: c.to, body: []byte("a:1")})

		got := w.First()
		if (got != nil) != c.want || (c.want && *got != Caller{Node: c.from, Address: "a:1", Expected: c.to}) {
			t.Errorf("%s: got caller %+v, want one = %t", name, got, c.want)
		}
	}
}

// A connection from before the bootstrap must not bypass RejectWhileAlone afterwards.
func TestCallerWatchClosesAdmittedConnections(t *testing.T) {
	w := NewCallerWatch(1, nil)
	n := startWithOptions(t, Options{Self: 1, Security: Security{RejectWhileAlone: true}, Callers: w})
	c := dialTCP(t, n.address.Control)
	const emptySettingsFrame = "\x00\x00\x00\x04\x00\x00\x00\x00\x00" // completes the HTTP/2 handshake
	if _, err := io.WriteString(c, http2Preface+emptySettingsFrame); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Read(make([]byte, 1)); err != nil {
		t.Fatalf("the connection was rejected during the watch: %v", err)
	}

	w.Close()

	if _, err := io.ReadAll(c); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("the connection outlived the watch")
	}
	if speaksGRPC(t, n.address.Control) {
		t.Error("a connection was accepted after the watch")
	}
}

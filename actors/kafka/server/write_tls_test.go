package server

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// countingSocket counts writes, and fails them while err is set.
type countingSocket struct {
	net.Conn
	writes int
	err    error
}

func (s *countingSocket) Write(b []byte) (int, error) {
	s.writes++
	if s.err != nil {
		return 0, s.err
	}
	return s.Conn.Write(b)
}

// tlsPipe is a TLS session whose client reads until the server's socket is closed.
type tlsPipe struct {
	socket   *countingSocket
	corked   *corkedConn
	session  *tls.Conn
	received chan []byte
}

func newTLSPipe(t *testing.T) tlsPipe {
	security, clientTLS := newTLSSecurity(t)
	clientEnd, serverEnd := net.Pipe()
	t.Cleanup(func() { serverEnd.Close() })

	p := tlsPipe{socket: &countingSocket{Conn: serverEnd}, received: make(chan []byte, 1)}
	p.corked = &corkedConn{Conn: p.socket}
	p.session = tls.Server(p.corked, security.Listener("PLAINTEXT").TLS)
	go func() {
		data, _ := io.ReadAll(tls.Client(clientEnd, clientTLS))
		p.received <- data
	}()

	if err := p.session.HandshakeContext(polltest.Context(t)); err != nil {
		t.Fatal(err)
	}
	p.socket.writes = 0
	return p
}

func TestWriteTLSCombinesRecords(t *testing.T) {
	for _, test := range []struct {
		name               string
		bytes, bufferBytes int
		wantWrites         int
	}{
		{name: "short response", bytes: 100, bufferBytes: 100, wantWrites: 1},
		{name: "one large buffer", bytes: maxTLSWriteBytes, bufferBytes: maxTLSWriteBytes, wantWrites: 1},
		{name: "many batches", bytes: 3*maxTLSWriteBytes + 1, bufferBytes: 5000, wantWrites: 4},
	} {
		t.Run(test.name, func(t *testing.T) {
			p := newTLSPipe(t)
			data := make([]byte, test.bytes)
			rand.Read(data)

			n, err := writeTLS(p.session, p.corked, slices.Collect(slices.Chunk(data, test.bufferBytes)))
			if err != nil || n != int64(len(data)) {
				t.Fatalf("wrote %d of %d bytes: %v", n, len(data), err)
			}
			if p.socket.writes != test.wantWrites {
				t.Errorf("got %d socket writes, want %d", p.socket.writes, test.wantWrites)
			}

			p.socket.Close()
			if got := polltest.Receive(t, "the client reads the response", p.received); !bytes.Equal(got, data) {
				t.Errorf("the client received %d bytes that differ from the %d sent", len(got), len(data))
			}
		})
	}
}

func TestWriteTLSSendsNothingAfterFailure(t *testing.T) {
	p := newTLSPipe(t)

	p.socket.err = os.ErrDeadlineExceeded
	n, err := writeTLS(p.session, p.corked, net.Buffers{make([]byte, 2*maxTLSWriteBytes)})
	if n != 0 || !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("got %d bytes and error %v, want the socket's error", n, err)
	}

	// An alert after a partial record would reach the client as corrupt data.
	p.socket.err = nil
	if err := p.session.CloseWrite(); err == nil || p.socket.writes != 1 {
		t.Errorf("close_notify returned %v after %d socket writes, want an error and 1", err, p.socket.writes)
	}
}

//go:build unix

package server

import (
	"errors"
	"io"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// franz-go does not retry after an EOF on a new connection, so only client errors may cause it.
func TestNewConnectionResetAfterNodeFailure(t *testing.T) {
	stop := func(s *Server, _ *Pending) { s.Close() }
	for name, test := range map[string]struct {
		first kmsg.Key
		end   func(*Server, *Pending)
		want  error
	}{
		"fenced":       {kmsg.ApiVersions, func(_ *Server, p *Pending) { p.Reject(ErrUnavailable) }, syscall.ECONNRESET},
		"killed":       {kmsg.ApiVersions, func(_ *Server, p *Pending) { p.conn.raw.Close() }, syscall.ECONNRESET},
		"stopped":      {kmsg.ApiVersions, stop, syscall.ECONNRESET},
		"client error": {kmsg.ApiVersions, func(_ *Server, p *Pending) { p.Reject(errors.New("invalid")) }, io.EOF},
		"established":  {kmsg.Metadata, stop, io.EOF},
	} {
		t.Run(name, func(t *testing.T) {
			fetches := make(chan *Pending, 1)
			s, address, _ := startServer(t, Options{}, func(r *Request, p *Pending) {
				if r.Body.Key() == kmsg.Fetch.Int16() {
					fetches <- p
					return
				}
				echo(r, p)
			})
			c := dial(t, address)
			c.send(encode(test.first.Request(), 0, 1))
			c.receive()
			c.send(encode(kmsg.NewPtrFetchRequest(), 11, 2))
			p := <-fetches
			test.end(s, p)
			if _, err := c.Read(make([]byte, 1)); !errors.Is(err, test.want) {
				t.Errorf("got %v, want %v", err, test.want)
			}
			if !p.done.Load() {
				p.Resolve(nil)
			}
		})
	}
}

// An eviction is not the client's error either.
func TestEvictedLoginIsReset(t *testing.T) {
	_, address, _ := startServer(t, Options{Security: newPlainSecurity(t), MaxUnauthenticated: 1}, echo)
	evicted := dial(t, address)
	evicted.roundTripApiVersions()

	dial(t, address)

	if _, err := evicted.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("got %v, want %v", err, syscall.ECONNRESET)
	}
}

func TestCloseAfterResponse(t *testing.T) {
	_, address, _ := startServer(t, Options{}, func(r *Request, p *Pending) {
		p.CloseAfterResponse()
		echo(r, p)
	})
	c := dial(t, address)
	c.send(encode(kmsg.NewPtrMetadataRequest(), 1, 1))
	c.receive()
	c.awaitClose()
}

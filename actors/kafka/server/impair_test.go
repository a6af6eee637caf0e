package server

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
)

// The delay starts at resolution, and a dropped response still releases its buffers.
func TestImpair(t *testing.T) {
	const delay = 50 * time.Millisecond
	resolved, released := make(chan time.Time, 2), make(chan struct{})
	_, address, _ := startServer(t, Options{}, func(r *Request, p *Pending) {
		if r.Body.Key() == kmsg.Fetch.Int16() {
			p.Impair(Impairment{Lost: errors.New("a test")})
			p.Resolve(&protocol.FetchResponse{
				FetchResponse: kmsg.NewPtrFetchResponse(), Release: func() { close(released) },
			})
			return
		}
		p.Impair(Impairment{Delay: delay})
		time.AfterFunc(delay, func() {
			resolved <- time.Now()
			p.Resolve(r.Body.ResponseKind())
		})
	})
	c := dial(t, address)
	c.send(encode(kmsg.NewPtrMetadataRequest(), 12, 1))
	c.receive()
	if took := time.Since(<-resolved); took < delay {
		t.Errorf("got a delay of %s, want at least %s", took, delay)
	}
	c.send(encode(kmsg.NewPtrFetchRequest(), 12, 2))
	c.awaitClose()
	<-released
}

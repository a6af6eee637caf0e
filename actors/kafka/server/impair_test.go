package server

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
)

// An answer that is made late leaves later by as much, and what it lies in is given back though it
// never leaves.
func TestImpair(t *testing.T) {
	const late = 50 * time.Millisecond
	resolved, given := make(chan time.Time, 2), make(chan struct{})
	_, address, _ := serve(t, Options{}, func(r *Request, p *Pending) {
		if r.Body.Key() == kmsg.Fetch.Int16() {
			p.Impair(Impairment{Lost: errors.New("a test")})
			p.Resolve(&protocol.FetchResponse{FetchResponse: kmsg.NewPtrFetchResponse(), Release: func() { close(given) }})
			return
		}
		p.Impair(Impairment{Delay: late})
		time.AfterFunc(late, func() {
			resolved <- time.Now()
			p.Resolve(r.Body.ResponseKind())
		})
	})
	c := dial(t, address)
	c.send(encode(kmsg.NewPtrMetadataRequest(), 12, 1))
	c.receive()
	if took := time.Since(<-resolved); took < late {
		t.Errorf("the answer left %s after it was there, want %s", took, late)
	}
	c.send(encode(kmsg.NewPtrFetchRequest(), 12, 2))
	c.ends()
	<-given
}

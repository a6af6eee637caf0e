package server

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/monitoring/latency"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

func TestStagesOfProduceRequests(t *testing.T) {
	var clock latency.Recorder
	later := make(chan *Pending, 1)
	_, address, _ := startServer(t, Options{Stages: &clock}, func(r *Request, p *Pending) {
		switch r.Body.(type) {
		case *kmsg.ProduceRequest:
			if r.Body.(*kmsg.ProduceRequest).Acks == 0 {
				p.Resolve(nil)
				return
			}
			later <- p
		default:
			echo(r, p)
		}
	})
	c := dial(t, address)
	c.send(encode(kmsg.NewPtrMetadataRequest(), 12, 1))
	c.receive()
	c.send(encode(kmsg.NewPtrProduceRequest(), 9, 2)) // acks=0 has no response
	all := kmsg.NewPtrProduceRequest()
	all.Acks = -1
	c.send(encode(all, 9, 3))
	p := <-later
	response := kmsg.NewPtrProduceResponse()
	response.Version = 9
	p.Resolve(response)
	c.receive()
	polltest.Until(t, "latency recorded", func() bool { return clock.Request.Read().Count == 1 })
	r := clock.Read()
	if r["check"].Count != 2 || r["response"].Count != 1 || r["response"].Sum > r["request"].Sum {
		t.Fatalf("got %+v, want two checks and one response", r)
	}
}

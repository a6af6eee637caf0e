package server

import (
	"bytes"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// Requests that wait for a slow replica pause their own connections, but no others.
func TestSlowReplicaDelaysOnlyItsProducers(t *testing.T) {
	const mib = 1 << 20
	const producers = 8 // twice as many as fit in the budget

	waiting := make(chan func(), 2*producers)
	_, address, _ := startServer(t, Options{InFlightBytes: 4 * mib}, func(r *Request, p *Pending) {
		p.ShortenPipeline()
		p.ReleaseRecords(len(r.Body.(*kmsg.ProduceRequest).Topics[0].Partitions[0].Records))
		waiting <- func() { echo(r, p) }
	})

	var responders []func()
	for range producers {
		go dial(t, address).Write(bytes.Repeat(encodeProduce(mib), 2))
		responders = append(responders, polltest.Receive(t, "the first request is read", waiting))
	}

	select {
	case <-waiting:
		t.Fatal("a second request was read before the first had completed")
	case <-time.After(100 * time.Millisecond):
	}

	for _, respond := range responders {
		respond()
		polltest.Receive(t, "the second request is read", waiting)()
	}
}

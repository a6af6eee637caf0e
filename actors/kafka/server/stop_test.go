package server

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// A long poll would otherwise consume the entire grace period.
func TestCloseDoesNotWaitForLongPolls(t *testing.T) {
	pending := make(chan *Pending, 2)
	s, address, _ := startServer(t, Options{CloseGrace: time.Hour}, func(_ *Request, p *Pending) { pending <- p })
	poll, both := dial(t, address), dial(t, address)
	poll.send(encode(kmsg.NewPtrFetchRequest(), 11, 1))
	never := <-pending
	both.send(encodeProduce(10))
	produce := <-pending
	both.send(encode(kmsg.NewPtrFetchRequest(), 11, 2))
	closed := make(chan error, 1)
	go func() { closed <- s.Close() }()
	poll.awaitClose()
	response := kmsg.NewPtrProduceResponse()
	response.Version = 9
	produce.Resolve(response)
	both.receive() // the second poll has not started
	both.awaitClose()
	select {
	case err := <-closed:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(polltest.HangTimeout):
		t.Error("Close blocked on long polls")
	}
	never.Resolve(nil)
}

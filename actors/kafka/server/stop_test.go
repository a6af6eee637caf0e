package server

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestStoppingWaitsForAnswersAndNotForPolls: the grace is for what is under way; a consumer that
// waits for records would use all of it.
func TestStoppingWaitsForAnswersAndNotForPolls(t *testing.T) {
	grant := make(chan *Pending, 2)
	s, address, _ := startServer(t, Options{CloseGrace: time.Hour}, func(_ *Request, p *Pending) { grant <- p })
	poll, both := dial(t, address), dial(t, address)
	poll.send(encode(kmsg.NewPtrFetchRequest(), 11, 1))
	never := <-grant
	both.send(encodeProduce(10))
	produce := <-grant
	both.send(encode(kmsg.NewPtrFetchRequest(), 11, 2))
	third := <-grant
	closed := make(chan error, 1)
	go func() { closed <- s.Close() }()
	poll.awaitClose()
	response := kmsg.NewPtrProduceResponse()
	response.Version = 9
	produce.Resolve(response)
	both.receive() // then only the poll is left
	both.awaitClose()
	select {
	case err := <-closed:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(20 * time.Second):
		t.Error("the server waits for polls")
	}
	never.Resolve(nil)
	third.Resolve(nil)
}

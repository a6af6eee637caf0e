package handler

import (
	"bytes"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// runtimeOnlyCluster is a Cluster that implements only Runtime.
type runtimeOnlyCluster struct{ Cluster }

func (runtimeOnlyCluster) Runtime() actors.Runtime { return actors.Goroutines{} }

// A fetch blocked by an open transaction is woken by every later append. Continuous appends must
// not prevent it from timing out.
func TestAwaitRecordsTimesOutDespiteSignals(t *testing.T) {
	c := &Call{
		Cluster: runtimeOnlyCluster{},
		Request: &server.Request{Connection: &server.Connection{}},
		pending: server.NewPending(),
	}
	changed := make(chan struct{})
	close(changed) // always ready
	if reason := c.awaitRecords(0, changed, nil, nil); reason != wakeTimeout {
		t.Errorf("zero timeout: got reason %d, want wakeTimeout", reason)
	}
	if reason := c.awaitRecords(actors.Forever, changed, nil, nil); reason != wakeReady {
		t.Errorf("no timeout: got reason %d, want wakeReady", reason)
	}
}

// longPollHandler calls awaitRecords for each request and sends the result to ended.
type longPollHandler struct {
	server.Handler
	ended chan wakeReason
}

func (*longPollHandler) Supports(int16, int16) bool { return true }
func (*longPollHandler) IsLongPoll(int16) bool      { return true }

func (h *longPollHandler) Handle(r *server.Request, p *server.Pending) {
	go func() {
		h.ended <- (&Call{Request: r, Cluster: runtimeOnlyCluster{}, pending: p}).awaitRecords(actors.Forever,
			nil, nil, nil)
		p.Resolve(r.Body.ResponseKind())
	}()
}

// A wait without a timeout ends early when the connection's next request waits for it.
func TestAwaitRecordsEndsUnderBackpressure(t *testing.T) {
	h := &longPollHandler{ended: make(chan wakeReason, 2)}
	s, err := server.Listen(server.Options{
		Listeners: []server.Listener{{Name: "PLAINTEXT", Listen: "127.0.0.1:0"}},
		Handler:   h,
	})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	s.Start()
	c, err := net.Dial("tcp", s.Addresses()[0].String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	fetch := kmsg.NewPtrFetchRequest()
	fetch.Version = 11
	if _, err := c.Write(bytes.Repeat(kmsg.NewRequestFormatter().AppendRequest(nil, fetch, 1), 2)); err != nil {
		t.Fatal(err)
	}
	select {
	case reason := <-h.ended:
		if reason != wakeTimeout {
			t.Errorf("got reason %d, want wakeTimeout", reason)
		}
	case <-time.After(polltest.HangTimeout):
		t.Error("awaitRecords did not return")
	}
}

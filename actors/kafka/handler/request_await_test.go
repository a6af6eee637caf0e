package handler

import (
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/kafka/server"
)

// waitingRoom is a node in which one can wait.
type waitingRoom struct{ Cluster }

func (waitingRoom) Runtime() actors.Runtime { return actors.Goroutines{} }

// TestNewsPutOffNoEnd: a fetch at the end of an open transaction hears of every batch that is
// written behind it. Were there always another one, it would never be answered.
func TestNewsPutOffNoEnd(t *testing.T) {
	c := &Call{Cluster: waitingRoom{}, Request: &server.Request{Connection: &server.Connection{}}, pending: server.NewPending()}
	news := make(chan struct{})
	close(news) // there always are some
	if why := c.awaitRecords(0, news, nil, nil); why != wakeTimeout {
		t.Errorf("no time is left, and the wait ends with %d", why)
	}
	if why := c.awaitRecords(actors.Forever, news, nil, nil); why != wakeReady {
		t.Errorf("there is time, and the wait for what is there ends with %d", why)
	}
}

// polls answers every request when its wait ends, and tells why.
type polls struct {
	server.Handler
	ended chan wakeReason
}

func (*polls) Supports(int16, int16) bool { return true }
func (*polls) IsLongPoll(int16) bool      { return true }

func (s *polls) Handle(r *server.Request, p *server.Pending) {
	go func() {
		s.ended <- (&Call{Request: r, Cluster: waitingRoom{}, pending: p}).awaitRecords(actors.Forever, nil, nil, nil)
		p.Resolve(r.Body.ResponseKind())
	}()
}

// TestAnAnswerIsMadeWhenItIsDue: the client has given it all the time there is, and too much waits
// behind it.
func TestAnAnswerIsMadeWhenItIsDue(t *testing.T) {
	h := &polls{ended: make(chan wakeReason, 1)}
	s, err := server.Listen(server.Options{
		Listeners: []server.Listener{{Name: "PLAINTEXT", Listen: "127.0.0.1:0"}}, Handler: h, MaxPending: 1, StallTimeout: 100 * time.Millisecond,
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
	if _, err := c.Write(kmsg.NewRequestFormatter().AppendRequest(nil, fetch, 1)); err != nil {
		t.Fatal(err)
	}
	select {
	case why := <-h.ended:
		if why != wakeTimeout {
			t.Errorf("the wait ends with %d", why)
		}
	case <-time.After(20 * time.Second):
		t.Error("the wait does not end")
	}
}

package cases

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/rebalance"
)

// seat is where the coordinator of a group is, looked for by one of its members for all.
type seat struct {
	admin *kadm.Client
	group string

	mu      sync.Mutex
	address string
	looked  time.Time
}

// lookEvery is how often it is looked for at most.
const lookEvery = 300 * time.Millisecond

func (s *seat) find(ctx context.Context, again bool) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.address != "" && !again || time.Since(s.looked) < lookEvery {
		return s.address
	}
	if found := s.admin.FindGroupCoordinators(ctx, s.group)[s.group]; found.Err == nil {
		s.address = net.JoinHostPort(found.Host, strconv.Itoa(int(found.Port)))
	}
	s.looked = time.Now()
	return s.address
}

// stormer is a member with a connection.
type stormer struct {
	*rebalance.Member
	at     *seat
	beats  *latencies
	to     string
	conn   net.Conn
	stop   func()
	living sync.WaitGroup
}

// live has the member ask, and go on by what it is answered, until ctx is done.
func (s *stormer) live(ctx context.Context) {
	s.to = s.at.find(ctx, false)
	for ctx.Err() == nil {
		r, then := s.NextRequest(), rebalance.RetryBackoff
		asked := time.Now()
		answer, err := s.ask(ctx, r)
		if err != nil {
			s.OnUndelivered()
			s.hangUp()
		} else {
			then = s.HandleResponse(time.Now(), answer)
		}
		if !waits(r) && ctx.Err() == nil {
			s.beats.add(time.Since(asked))
		}
		if then == rebalance.RetryBackoff {
			if to := s.at.find(ctx, true); to != s.to {
				s.hangUp()
				s.to = to
			}
		}
		wait(ctx, then)
	}
}

// waits reports whether a request is one whose answer waits for other members.
func waits(r kmsg.Request) bool {
	switch r.(type) {
	case *kmsg.JoinGroupRequest, *kmsg.SyncGroupRequest:
		return true
	}
	return false
}

// end has a member do nothing any more.
func (s *stormer) end() {
	s.stop()
	s.living.Wait()
}

func (s *stormer) hangUp() {
	if s.conn != nil {
		s.conn.Close()
		s.conn = nil
	}
}

// ask sends a request and takes its answer, unless ctx is done before.
func (s *stormer) ask(ctx context.Context, r kmsg.Request) (kmsg.Response, error) {
	if s.conn == nil {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", s.to)
		if err != nil {
			return nil, err
		}
		s.conn = conn
	}
	conn := s.conn
	if err := conn.SetReadDeadline(time.Time{}); err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { _ = conn.SetReadDeadline(time.Unix(1, 0)) })()
	if _, err := conn.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID("storm")).AppendRequest(nil, r, 1)); err != nil {
		return nil, err
	}
	var size [4]byte
	if _, err := io.ReadFull(conn, size[:]); err != nil {
		return nil, err
	}
	body := make([]byte, binary.BigEndian.Uint32(size[:]))
	if _, err := io.ReadFull(conn, body); err != nil {
		return nil, err
	}
	head := 4 // the number of the request, and tags if there may be some: we are sent none
	if r.IsFlexible() {
		head++
	}
	answer := r.ResponseKind()
	return answer, answer.ReadFrom(body[head:])
}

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

// coordinatorCache shares one coordinator lookup among a group's members.
type coordinatorCache struct {
	admin *kadm.Client
	group string

	mu         sync.Mutex
	address    string
	lastLookup time.Time
}

// minLookupInterval is the minimum time between coordinator lookups.
const minLookupInterval = 300 * time.Millisecond

func (s *coordinatorCache) find(ctx context.Context, refresh bool) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.address != "" && !refresh || time.Since(s.lastLookup) < minLookupInterval {
		return s.address
	}
	if found := s.admin.FindGroupCoordinators(ctx, s.group)[s.group]; found.Err == nil {
		s.address = net.JoinHostPort(found.Host, strconv.Itoa(int(found.Port)))
	}
	s.lastLookup = time.Now()
	return s.address
}

// memberClient drives a simulated group member over its own connection.
type memberClient struct {
	*rebalance.Member
	coordinator *coordinatorCache
	heartbeats  *latencyRecorder
	address     string
	conn        net.Conn
	stop        func()
	running     sync.WaitGroup
}

// runLoop sends the member's requests and applies the responses until ctx is done.
func (s *memberClient) runLoop(ctx context.Context) {
	s.address = s.coordinator.find(ctx, false)
	for ctx.Err() == nil {
		r, delay := s.NextRequest(), rebalance.RetryBackoff
		sentAt := time.Now()
		resp, err := s.roundTrip(ctx, r)
		if err != nil {
			s.OnUndelivered()
			s.disconnect()
		} else {
			delay = s.HandleResponse(time.Now(), resp)
		}
		if !blocksOnRebalance(r) && ctx.Err() == nil {
			s.heartbeats.add(time.Since(sentAt))
		}
		if delay == rebalance.RetryBackoff {
			if to := s.coordinator.find(ctx, true); to != s.address {
				s.disconnect()
				s.address = to
			}
		}
		sleepContext(ctx, delay)
	}
}

// blocksOnRebalance reports whether the response to r waits for other members.
func blocksOnRebalance(r kmsg.Request) bool {
	switch r.(type) {
	case *kmsg.JoinGroupRequest, *kmsg.SyncGroupRequest:
		return true
	}
	return false
}

// stopAndWait cancels the request loop and waits for it to exit.
func (s *memberClient) stopAndWait() {
	s.stop()
	s.running.Wait()
}

func (s *memberClient) disconnect() {
	if s.conn != nil {
		s.conn.Close()
		s.conn = nil
	}
}

// roundTrip sends a request and reads its response, connecting if necessary.
func (s *memberClient) roundTrip(ctx context.Context, r kmsg.Request) (kmsg.Response, error) {
	if s.conn == nil {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", s.address)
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
	if _, err := conn.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID("storm")).AppendRequest(nil, r,
		1)); err != nil {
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
	head := 4 // correlation ID; flexible headers add an empty tag section
	if r.IsFlexible() {
		head++
	}
	resp := r.ResponseKind()
	return resp, resp.ReadFrom(body[head:])
}

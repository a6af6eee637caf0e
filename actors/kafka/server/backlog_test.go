package server

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// countPipelined sends a blocked fetch followed by n copies of frame, and returns the number
// handled before the reader pauses.
func countPipelined(t *testing.T, n int, frame []byte, response func(*Request, *Pending)) (handled int64) {
	return countPipelinedAcrossConns(t, Options{}, 1, n, 1, frame, response)
}

// countPipelinedAcrossConns is countPipelined for several connections. It first waits for
// minHandled requests.
func countPipelinedAcrossConns(
	t *testing.T, o Options, connections, n int, minHandled int64, frame []byte, response func(*Request, *Pending),
) (handled int64) {
	var count atomic.Int64
	pending := make(chan *Pending, connections)
	s, address, _ := startServer(t, o, func(r *Request, p *Pending) {
		if _, ok := r.Body.(*kmsg.FetchRequest); ok {
			pending <- p
			return
		}
		count.Add(1)
		response(r, p)
	})
	var clients []client
	var first []*Pending
	for range connections {
		c := dial(t, address)
		c.send(encode(kmsg.NewPtrFetchRequest(), 11, 1))
		clients, first = append(clients, c), append(first, <-pending)
	}
	for _, c := range clients {
		for range n {
			c.send(frame)
		}
	}
	polltest.Until(t, "pipelined requests handled", func() bool { return count.Load() >= minHandled })
	for before := int64(-1); before != count.Load(); { // until the count is stable
		before = count.Load()
		select {
		case <-time.After(200 * time.Millisecond):
		case <-t.Context().Done():
		}
	}
	handled = count.Load()
	for i, c := range clients {
		first[i].Resolve(kmsg.NewPtrFetchResponse())
		for range n + 1 {
			c.receive()
		}
		c.Close()
	}
	polltest.Until(t, "all memory released", func() bool {
		return s.budget.inUse() == 0 && s.backlogBudget.bytes.Load() == 0 &&
			s.options.Counters.Read().Outstanding() == ""
	})
	return handled
}

// newLargeResponse returns a Metadata response of about the given size.
func newLargeResponse(bytes int) kmsg.Response {
	r := kmsg.NewPtrMetadataResponse()
	r.Version = 9
	for range bytes / 1000 {
		name, topic := strings.Repeat("x", 1000), kmsg.NewMetadataResponseTopic()
		topic.Topic = &name
		r.Topics = append(r.Topics, topic)
	}
	return r
}

func TestBacklogBoundedPerConnection(t *testing.T) {
	longtest.Require(t)
	metadata := encode(kmsg.NewPtrDescribeConfigsRequest(), 1, 2)
	n := countPipelined(t, 60, metadata, func(_ *Request, p *Pending) { p.Resolve(newLargeResponse(300_000)) })
	if n > 10 {
		t.Errorf("got %d queued 300 KB responses, want at most 10", n)
	}
	for _, r := range []kmsg.Request{
		kmsg.NewPtrOffsetFetchRequest(), kmsg.NewPtrConsumerGroupDescribeRequest(),
		kmsg.NewPtrDescribeProducersRequest(),
	} {
		n = countPipelined(t, 60, encode(r, min(r.MaxVersion(), 6), 2), func(_ *Request, p *Pending) {
			time.AfterFunc(300*time.Millisecond, func() { p.Resolve(newLargeResponse(300_000)) })
		})
		if n > 10 {
			t.Errorf("%T: got %d pending 300 KB responses, want at most 10", r, n)
		}
	}
}

// The client controls the time that a response stays queued, so its request must not hold shared
// memory.
func TestBackloggedResponseReleasesRequestMemory(t *testing.T) {
	const mib = 1 << 20
	pending := make(chan *Pending, 1)
	s, address, _ := startServer(t, Options{InFlightBytes: 4 * mib}, func(r *Request, p *Pending) {
		if _, ok := r.Body.(*kmsg.FetchRequest); ok {
			pending <- p
			return
		}
		release := p.Hold()
		echo(r, p)
		release()
	})
	c, other := dial(t, address), dial(t, address)
	c.send(encode(kmsg.NewPtrFetchRequest(), 11, 1))
	first := <-pending
	for range 8 {
		c.send(encodeProduce(mib))
	}
	other.send(encodeProduce(mib))
	other.receive()
	polltest.Until(t, "request memory released", func() bool { return s.budget.inUse() < mib/100 })
	first.Resolve(kmsg.NewPtrFetchResponse())
	for range 9 {
		c.receive()
	}
}

// The per-connection limit alone does not bound the total.
func TestBacklogBoundedAcrossConnections(t *testing.T) {
	longtest.Require(t)
	const mib, connections, each = 1 << 20, 60, 6
	request := encode(kmsg.NewPtrDescribeConfigsRequest(), 1, 2)
	o := Options{ResponseBytes: 4 * backlogDivisor * mib}
	for name, response := range map[string]func(*Pending){
		"immediate": func(p *Pending) { p.Resolve(newLargeResponse(100_000)) },
		"later": func(p *Pending) {
			time.AfterFunc(20*time.Millisecond, func() { p.Resolve(newLargeResponse(100_000)) })
		},
	} {
		n := countPipelinedAcrossConns(t, o, connections, each, 20, request,
			func(_ *Request, p *Pending) { response(p) })
		if n > 45 {
			t.Errorf("%s: got %d queued 100 KB responses, want at most 45 with a 4 MiB budget", name, n)
		}
	}
}

// Describe and List APIs are classified by name.
func TestMayHaveLargeResponse(t *testing.T) {
	for _, key := range []kmsg.Key{
		kmsg.Metadata, kmsg.OffsetFetch, kmsg.CreateTopics, kmsg.ListGroups, kmsg.ListTransactions, kmsg.DescribeGroups,
		kmsg.ConsumerGroupDescribe, kmsg.ShareGroupDescribe,
		kmsg.StreamsGroupDescribe, kmsg.DescribeShareGroupOffsets, kmsg.DescribeProducers, kmsg.DescribeTransactions,
		kmsg.DescribeLogDirs, kmsg.DescribeQuorum,
	} {
		if !mayHaveLargeResponse[key] {
			t.Errorf("mayHaveLargeResponse[%s] = false, want true", key.Name())
		}
	}
	for _, key := range []kmsg.Key{
		kmsg.Produce, kmsg.Fetch, kmsg.ListOffsets, kmsg.OffsetCommit, kmsg.Heartbeat, kmsg.JoinGroup,
	} {
		if mayHaveLargeResponse[key] {
			t.Errorf("mayHaveLargeResponse[%s] = true, want false", key.Name())
		}
	}
}

func TestBacklogAllowsManySmallResponses(t *testing.T) {
	if n := countPipelinedAcrossConns(t, Options{}, 1, 100, 100, encode(kmsg.NewPtrHeartbeatRequest(), 3, 2),
		echo); n != 100 {
		t.Errorf("got %d requests handled during the fetch, want 100", n)
	}
}

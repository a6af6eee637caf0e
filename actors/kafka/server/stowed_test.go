package server

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// behind sends a fetch that is not answered until release, and so many requests after it, and
// returns how many of those are under way once no more are taken.
func behind(t *testing.T, n int, frame []byte, answer func(*Request, *Pending)) (handled int64) {
	return behindEach(t, Options{}, 1, n, 1, frame, answer)
}

// behindEach is behind on several connections at once. It waits for the least that must be taken.
func behindEach(t *testing.T, o Options, connections, n int, least int64, frame []byte, answer func(*Request, *Pending)) (handled int64) {
	var count atomic.Int64
	held := make(chan *Pending, connections)
	s, address, _ := serve(t, o, func(r *Request, p *Pending) {
		if _, ok := r.Body.(*kmsg.FetchRequest); ok {
			held <- p
			return
		}
		count.Add(1)
		answer(r, p)
	})
	var clients []client
	var first []*Pending
	for range connections {
		c := dial(t, address)
		c.send(encode(kmsg.NewPtrFetchRequest(), 11, 1))
		clients, first = append(clients, c), append(first, <-held)
	}
	for _, c := range clients {
		for range n {
			c.send(frame)
		}
	}
	eventually(t, "requests are taken behind the fetches", func() bool { return count.Load() >= least })
	for before := int64(-1); before != count.Load(); { // until nothing happens for a while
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
	eventually(t, "all is given back", func() bool {
		return s.budget.inUse() == 0 && s.storeroom.bytes.Load() == 0 && s.options.Ledger.Read().Open() == ""
	})
	return handled
}

// large is a metadata answer of about so many bytes.
func large(bytes int) kmsg.Response {
	r := kmsg.NewPtrMetadataResponse()
	r.Version = 9
	for range bytes / 1000 {
		name, topic := strings.Repeat("x", 1000), kmsg.NewMetadataResponseTopic()
		topic.Topic = &name
		r.Topics = append(r.Topics, topic)
	}
	return r
}

func TestLargeAnswersDoNotPileUpBehindASlowOne(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: sends many large responses")
	}
	metadata := encode(kmsg.NewPtrDescribeConfigsRequest(), 1, 2)
	n := behind(t, 60, metadata, func(_ *Request, p *Pending) { p.Resolve(large(300_000)) })
	if n > 10 {
		t.Errorf("%d answers of 300 KB are made that cannot leave", n)
	}
	for _, r := range []kmsg.Request{kmsg.NewPtrOffsetFetchRequest(), kmsg.NewPtrConsumerGroupDescribeRequest(), kmsg.NewPtrDescribeProducersRequest()} {
		n = behind(t, 60, encode(r, min(r.MaxVersion(), 6), 2), func(_ *Request, p *Pending) {
			time.AfterFunc(300*time.Millisecond, func() { p.Resolve(large(300_000)) })
		})
		if n > 10 {
			t.Errorf("%T: %d answers of 300 KB are on their way that cannot leave", r, n)
		}
	}
}

// A request that is answered gives back its memory, though its answer waits for others: that may
// take as long as the client likes, and nobody else could send anything meanwhile.
func TestAnsweredRequestsTakeNothingFromOthers(t *testing.T) {
	const mib = 1 << 20
	held := make(chan *Pending, 1)
	s, address, _ := serve(t, Options{InFlightBytes: 4 * mib}, func(r *Request, p *Pending) {
		if _, ok := r.Body.(*kmsg.FetchRequest); ok {
			held <- p
			return
		}
		over := p.Hold()
		echo(r, p)
		over()
	})
	c, other := dial(t, address), dial(t, address)
	c.send(encode(kmsg.NewPtrFetchRequest(), 11, 1))
	first := <-held
	for range 8 {
		c.send(produceOf(mib))
	}
	other.send(produceOf(mib))
	other.receive()
	eventually(t, "the memory is given back", func() bool { return s.budget.inUse() < mib/100 })
	first.Resolve(kmsg.NewPtrFetchResponse())
	for range 9 {
		c.receive()
	}
}

// What each connection may have is little, and there may be a great many of them.
func TestLargeAnswersOfManyConnectionsAreBounded(t *testing.T) {
	const mib, connections, each = 1 << 20, 60, 6
	request := encode(kmsg.NewPtrDescribeConfigsRequest(), 1, 2)
	o := Options{AnswerBytes: 4 * stowedShare * mib}
	for name, answer := range map[string]func(*Pending){
		"at once": func(p *Pending) { p.Resolve(large(100_000)) },
		"later":   func(p *Pending) { time.AfterFunc(20*time.Millisecond, func() { p.Resolve(large(100_000)) }) },
	} {
		n := behindEach(t, o, connections, each, 20, request, func(_ *Request, p *Pending) { answer(p) })
		if n > 45 {
			t.Errorf("%s: %d answers of 100 KB are made that cannot leave, and there are 4 MiB for them", name, n)
		}
	}
}

// An API that describes something is counted without being named.
func TestWhoseAnswersMayBeLarge(t *testing.T) {
	for _, key := range []kmsg.Key{
		kmsg.Metadata, kmsg.OffsetFetch, kmsg.CreateTopics, kmsg.ListGroups, kmsg.ListTransactions, kmsg.DescribeGroups, kmsg.ConsumerGroupDescribe, kmsg.ShareGroupDescribe,
		kmsg.StreamsGroupDescribe, kmsg.DescribeShareGroupOffsets, kmsg.DescribeProducers, kmsg.DescribeTransactions, kmsg.DescribeLogDirs, kmsg.DescribeQuorum,
	} {
		if !lengthy[key] {
			t.Errorf("%s may have large answers", key.Name())
		}
	}
	for _, key := range []kmsg.Key{kmsg.Produce, kmsg.Fetch, kmsg.ListOffsets, kmsg.OffsetCommit, kmsg.Heartbeat, kmsg.JoinGroup} {
		if lengthy[key] {
			t.Errorf("%s has answers in proportion", key.Name())
		}
	}
}

func TestSmallAnswersMayWaitTogether(t *testing.T) {
	if n := behindEach(t, Options{}, 1, 100, 100, encode(kmsg.NewPtrHeartbeatRequest(), 3, 2), echo); n != 100 {
		t.Errorf("%d of 100 small requests are taken while a fetch waits", n)
	}
}

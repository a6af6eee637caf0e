package server

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// describeTopics returns a DescribeConfigs request for n topics.
func describeTopics(n int) []byte {
	r := kmsg.NewPtrDescribeConfigsRequest()
	for i := range n {
		r.Resources = append(r.Resources, kmsg.DescribeConfigsRequestResource{
			ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: fmt.Sprintf("orders.payments.events-%05d", i),
		})
	}
	return encode(r, 4, 1)
}

// startDescribeServer returns a server with the budgets of a node with 256 MiB. It responds to
// DescribeConfigs for many topics with 2 MiB, and counts those responses.
func startDescribeServer(t *testing.T) (s pipeServer, built *atomic.Int64) {
	built = new(atomic.Int64)
	response := newLargeResponse(2 * mib)
	s = startPipeServer(t, Options{InFlightBytes: 32 * mib, ResponseBytes: 32 * mib}, func(r *Request, p *Pending) {
		if describe, ok := r.Body.(*kmsg.DescribeConfigsRequest); !ok || len(describe.Resources) == 1 {
			echo(r, p)
			return
		}
		built.Add(1)
		p.Resolve(response)
	})
	return s, built
}

func TestDescriptionsBoundedAndAllServed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const clients = 100
		s, built := startDescribeServer(t)
		request := describeTopics(2000)

		var readers sync.WaitGroup
		startReading := make(chan struct{})
		for range clients {
			c := s.dial()
			readers.Go(func() {
				_, err := c.Write(request)
				<-startReading
				if err == nil {
					err = discardResponse(c, fastLink)
				}
				if err != nil {
					t.Errorf("describe: got error %v, want a response", err)
				}
			})
		}
		synctest.Wait()

		// One more response can use the over-limit slot.
		if limit := s.descriptionBudget.limit/(2*mib) + 1; built.Load() < 2 || built.Load() > limit {
			t.Errorf("unread responses: got %d, want 2 to %d", built.Load(), limit)
		}

		close(startReading)
		readers.Wait()
		synctest.Wait()

		if got := s.descriptionBudget.inUse(); got != 0 {
			t.Errorf("usage after all responses: got %d bytes, want 0", got)
		}
	})
}

func TestSlowDescribersDelayNoSmallerRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := startDescribeServer(t)
		request := describeTopics(2000)

		var describers sync.WaitGroup
		for range 200 {
			c := s.dial()
			describers.Go(func() {
				if _, err := c.Write(request); err == nil {
					_ = discardResponse(c, marginalLink) // fails once it has blocked the others for too long
				}
			})
		}

		requests := map[string][]byte{
			"Produce":               produceRequest(mib),
			"Metadata":              metadataRequest(),
			"ListGroups":            encodeKey(kmsg.ListGroups),
			"DescribeConfigs (one)": describeTopics(1),
		}
		c := s.dial()
		for range 10 {
			sleepVirtual(7 * time.Second)
			for name, request := range requests {
				start := time.Now()
				c.send(request)
				c.receive()

				if waited := time.Since(start); waited > 0 {
					t.Errorf("wait of %s: got %v, want none", name, waited)
				}
			}
		}

		s.Close()
		describers.Wait()
	})
}

func TestDescriptionKeys(t *testing.T) {
	for _, key := range []kmsg.Key{
		kmsg.ListGroups, kmsg.ListTransactions, kmsg.DescribeGroups, kmsg.ConsumerGroupDescribe, kmsg.DescribeACLs,
		kmsg.DescribeShareGroupOffsets, kmsg.DescribeProducers, kmsg.DescribeLogDirs, kmsg.DescribeConfigs,
	} {
		if !descriptionKeys[key] {
			t.Errorf("%s is not a description", key.Name())
		}
	}

	for _, key := range []kmsg.Key{
		kmsg.Produce, kmsg.Fetch, kmsg.Metadata, kmsg.ListOffsets, kmsg.OffsetFetch, kmsg.DescribeCluster, kmsg.Heartbeat,
	} {
		if descriptionKeys[key] {
			t.Errorf("%s is a description, so administrative tools could delay it", key.Name())
		}
	}
}

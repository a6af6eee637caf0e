package server

import (
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// startPipeServer returns a server for in-memory connections, which have no socket buffers. It must
// run within synctest.
func startPipeServer(t *testing.T, o Options, handle func(*Request, *Pending)) pipeServer {
	o.Handler = fakeHandler{handle}
	server, err := Listen(o)
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() { server.Close() })
	return pipeServer{server, t}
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

// discardResponse reads one response at the given rate, and returns the error that ended the read.
func discardResponse(c client, bytesPerSecond int) error {
	reader := &simClient{conn: c.Conn, link: bytesPerSecond}
	return reader.readFrame()
}

func TestUnsentResponseRetainsRequestMemory(t *testing.T) {
	const requestBytes = 512 * kib

	tests := []struct {
		name               string
		responseBytes      int
		holds              bool // like Produce
		minUsage, maxUsage int64
	}{
		{name: "echo", responseBytes: 128 * kib, minUsage: 128 * kib, maxUsage: 192 * kib},
		{name: "echo after a hold", responseBytes: 128 * kib, holds: true, minUsage: 128 * kib, maxUsage: 192 * kib},
		{name: "response above the request", responseBytes: 2 * mib, minUsage: requestBytes, maxUsage: requestBytes + kib},
		{name: "small response", responseBytes: kib, minUsage: 0, maxUsage: 0},
		{name: "small response after a hold", responseBytes: kib, holds: true, minUsage: 0, maxUsage: 0},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := startPipeServer(t, Options{}, func(_ *Request, p *Pending) {
					if test.holds {
						release := p.Hold()
						defer release()
					}
					p.Resolve(newLargeResponse(test.responseBytes))
				})

				c := s.dial()
				c.send(produceRequest(requestBytes))
				synctest.Wait()

				if got := s.budget.inUse(); got < test.minUsage || got > test.maxUsage {
					t.Errorf("usage before the read: got %d bytes, want %d to %d", got, test.minUsage, test.maxUsage)
				}

				if err := discardResponse(c, fastLink); err != nil {
					t.Fatalf("read the response: %v", err)
				}
				synctest.Wait()

				if got := s.budget.inUse(); got != 0 {
					t.Errorf("usage after the read: got %d bytes, want 0", got)
				}
			})
		})
	}
}

// A slow reader fills the request budget. It is harmless until a request of its size class waits.
func TestSlowReaderClosedAfterBlockingRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const (
			mediumBytes = 3 * mib / 2
			readRate    = 16 * kib // sufficient for the write timeout, but the response takes minutes
		)
		large := make(chan kmsg.Response, 1)
		large <- newLargeResponse(4 * mib)
		s := startPipeServer(t, Options{InFlightBytes: mib}, func(r *Request, p *Pending) {
			select {
			case response := <-large:
				p.Resolve(response)
			default:
				echo(r, p)
			}
		})

		slow := s.dial()
		slow.send(produceRequest(mediumBytes))
		slowResult := make(chan error, 1)
		go func() { slowResult <- discardResponse(slow, readRate) }()

		// roundTrip returns the time until the response to a Produce request.
		roundTrip := func(bytes int) time.Duration {
			c := s.dial()
			start := time.Now()
			c.send(produceRequest(bytes))
			if err := discardResponse(c, fastLink); err != nil {
				t.Fatalf("read the response to a request of %d bytes: %v", bytes, err)
			}
			return time.Since(start)
		}

		// Neither time nor a smaller request, which can overtake, ends the transfer.
		sleepVirtual(2 * maxBlockingTime)

		if got := roundTrip(kib); got > time.Second {
			t.Errorf("wait of a small request: got %v, want none", got)
		}
		if len(slowResult) > 0 {
			t.Fatalf("slow reader that blocks no request: got %v, want it to continue", <-slowResult)
		}

		waited := roundTrip(mediumBytes)

		if limit := maxBlockingTime + 2*time.Second; waited < maxBlockingTime || waited > limit {
			t.Errorf("wait of a medium request: got %v, want %v to %v", waited, maxBlockingTime, limit)
		}
		if err := <-slowResult; err != io.EOF {
			t.Errorf("slow reader that blocked a request: got error %v, want %v", err, io.EOF)
		}
	})
}

// startStalledPipeline returns a server that passes every request to the returned channel, and a
// client whose first Produce request has no response.
func startStalledPipeline(t *testing.T, o Options) (pipeServer, client, chan *Pending) {
	pending := make(chan *Pending, 256)
	s := startPipeServer(t, o, func(_ *Request, p *Pending) { pending <- p })

	c := s.dial()
	c.send(produceRequest(100))
	first := <-pending
	t.Cleanup(func() { first.Resolve(nil) })
	return s, c, pending
}

func TestQueuedResponsesPauseReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const responseBytes = 20_000
		_, c, pending := startStalledPipeline(t, Options{})

		handled := 0
		for ; handled < 100; handled++ {
			c.send(produceRequest(100))
			synctest.Wait()
			if len(pending) == 0 {
				break
			}
			(<-pending).Resolve(newLargeResponse(responseBytes))
		}

		if limit := maxUnchargedBytes/responseBytes + 1; handled == 0 || handled > limit {
			t.Errorf("queued responses: got %d, want 1 to %d", handled, limit)
		}
	})
}

// All requests are admitted before the first response exists, so the reader's pause cannot bound
// them.
func TestQueuedResponsesRetainOnlyTheirOwnMemory(t *testing.T) {
	const requests, requestBytes = 20, 512 * kib

	tests := []struct {
		name               string
		responseBytes      int
		minUsage, maxUsage int64
	}{
		{name: "small responses", responseBytes: 0, minUsage: 0, maxUsage: kib},
		{name: "echoes", responseBytes: 50 * kib, minUsage: (requests - 1) * 50 * kib, maxUsage: requests * 64 * kib},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, c, pending := startStalledPipeline(t, Options{})
				for range requests {
					c.send(produceRequest(requestBytes))
				}

				for range requests {
					(<-pending).Resolve(newLargeResponse(test.responseBytes))
				}

				if got := s.budget.inUse(); got < test.minUsage || got > test.maxUsage {
					t.Errorf("request memory: got %d bytes, want %d to %d", got, test.minUsage, test.maxUsage)
				}
			})
		})
	}
}

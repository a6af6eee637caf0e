package server

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// waitUntilDue handles a long poll for records that never arrive, and echoes other requests.
func waitUntilDue(r *Request, p *Pending) {
	if p.Due() == nil {
		echo(r, p)
		return
	}

	go func() {
		select {
		case <-p.Due():
		case <-r.Connection.Closed:
		}
		echo(r, p)
	}()
}

func encodeKey(key kmsg.Key) []byte {
	r := key.Request()
	return encode(r, min(r.MaxVersion(), 9), 1)
}

func TestOnlyPipelinesOverlap(t *testing.T) {
	keys := []kmsg.Key{
		kmsg.Produce, kmsg.OffsetCommit, kmsg.Fetch, kmsg.Metadata, kmsg.OffsetFetch, kmsg.CreateACLs,
		kmsg.IncrementalAlterConfigs, kmsg.DescribeConfigs, kmsg.ConsumerGroupHeartbeat, kmsg.EndTxn,
	}
	for _, first := range keys {
		for _, second := range keys {
			t.Run(first.Name()+"/"+second.Name(), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					pending := make(chan *Pending, 2)
					s := startPipeServer(t, Options{}, func(_ *Request, p *Pending) { pending <- p })

					s.dial().send(slices.Concat(encodeKey(first), encodeKey(second)))
					sleepVirtual(time.Minute)

					overlapped := len(pending) == 2
					want := first == second && (first == kmsg.Produce || first == kmsg.OffsetCommit)
					if overlapped != want {
						t.Errorf("second request handled during the first: got %t, want %t", overlapped, want)
					}

					(<-pending).Resolve(nil)
					(<-pending).Resolve(nil)
				})
			})
		}
	}
}

func TestRequestWaitsForWholePipeline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pending := make(chan *Pending, 3)
		s := startPipeServer(t, Options{}, func(_ *Request, p *Pending) { pending <- p })
		s.dial().send(slices.Concat(encodeKey(kmsg.Produce), encodeKey(kmsg.Produce), encodeKey(kmsg.EndTxn)))
		first, second := <-pending, <-pending

		second.Resolve(nil)
		synctest.Wait()

		if len(pending) > 0 {
			t.Error("EndTxn was handled before the first Produce request completed")
		}

		first.Resolve(nil)
		(<-pending).Resolve(nil)
	})
}

func TestLongPollEndsForNextRequest(t *testing.T) {
	tests := []struct {
		name     string
		next     kmsg.Key
		wantWait time.Duration
	}{
		{name: "producer on the same connection", next: kmsg.Produce, wantWait: 0},
		{name: "second consumer on the same connection", next: kmsg.Fetch, wantWait: pollSuccessionDelay},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := startPipeServer(t, Options{}, waitUntilDue)
				c := s.dial()
				c.send(encodeKey(kmsg.Fetch))
				sleepVirtual(time.Hour)

				if polling := s.openConns()[0].polling.Load(); !polling {
					t.Fatal("the poll ended without a next request")
				}

				start := time.Now()
				c.send(encodeKey(test.next))
				c.receive()

				if got := time.Since(start); got != test.wantWait {
					t.Errorf("wait of the next request: got %v, want %v", got, test.wantWait)
				}
			})
		})
	}
}

// A paused reader cannot detect a disconnect, and the poll could otherwise wait for weeks.
func TestPausedReaderReleasedAfterDisconnect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startPipeServer(t, Options{}, waitUntilDue)
		c := s.dial()
		c.send(slices.Repeat(encodeKey(kmsg.Fetch), 10))

		c.Close()
		sleepVirtual(2 * pollSuccessionDelay)

		if got := s.Connections(); got != 0 {
			t.Errorf("open connections: got %d, want 0", got)
		}
		if got := s.budget.inUse(); got != 0 {
			t.Errorf("request memory: got %d bytes, want 0", got)
		}
	})
}

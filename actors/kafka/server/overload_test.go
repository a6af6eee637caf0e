package server

import (
	"bufio"
	"bytes"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestOverloadDelaysOnlyProduceWithinBound(t *testing.T) {
	for _, test := range []struct {
		key            kmsg.Key
		overload, want time.Duration
	}{
		{kmsg.Produce, 0, 0},
		{kmsg.Produce, 3 * overloadPollInterval, 3 * overloadPollInterval},
		{kmsg.Produce, time.Hour, maxOverloadDelay},
		{kmsg.Heartbeat, time.Hour, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			overloaded := func() bool { return time.Since(start) < test.overload }
			c := &conn{server: &Server{options: Options{Overloaded: overloaded}}}
			for range 100 {
				c.delayIfOverloaded(test.key)
			}
			if got := time.Since(start); got != test.want {
				t.Errorf("overload of %v delayed 100 pipelined %s requests by %v, want %v",
					test.overload, test.key.Name(), got, test.want)
			}
		})
	}
}

// A delayed request receives no more bytes, but its client is not a slow sender.
func TestOverloadDelayDoesNotDisconnectProducer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const requestBytes = 1 << 20
		server, err := Listen(Options{
			Handler:           fakeHandler{echo},
			InFlightBytes:     requestBytes,
			SlowCheckInterval: maxOverloadDelay / 4,
			Overloaded:        func() bool { return true },
		})
		if err != nil {
			t.Fatal(err)
		}
		defer server.Close()
		s := pipeServer{server, t}

		// The first request fills the budget, so the second checks for slow senders meanwhile.
		delayed := s.dial()
		delayed.send(encodeProduce(requestBytes))
		go s.dial().Write(encodeProduce(requestBytes))

		if _, err := delayed.Read(make([]byte, 1)); err != nil {
			t.Errorf("read the response of the delayed request: got error %v, want none", err)
		}
	})
}

func TestSaturatedDiskPausesOnlyBulkPipelines(t *testing.T) {
	for _, test := range []struct {
		name                 string
		requests, bytes      int64
		saturated, wantPause bool
	}{
		{name: "bulk producer", requests: 1, bytes: 1 << 20, saturated: true, wantPause: true},
		{name: "disk with spare capacity", requests: 16, bytes: 16 << 20},
		{name: "idle connection", saturated: true},
		{name: "small requests", requests: 5, bytes: 80 << 10, saturated: true},
		{name: "records of a request that timed out", bytes: 1 << 20, saturated: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			o := Options{DiskSaturated: func() bool { return test.saturated }}
			o.setDefaults()
			next := bufio.NewReader(bytes.NewReader(encodeProduce(100)))
			next.Peek(1)
			c := &conn{
				server: &Server{options: o}, in: next, lastKey: kmsg.Produce,
				readerWakeup: make(chan struct{}, 1),
			}
			c.waiting.Store(test.requests)
			c.inFlightBytes.Store(test.bytes)

			result := make(chan error, 1)
			go func() { result <- c.awaitTurn() }()
			synctest.Wait()
			if paused := len(result) == 0; paused != test.wantPause {
				t.Errorf("%s: paused = %t, want %t", test.name, paused, test.wantPause)
			}

			// The connection's own progress suffices, even if the disk stays saturated.
			c.waiting.Store(0)
			c.inFlightBytes.Store(0)
			c.wakeReader()
			if err := <-result; err != nil {
				t.Errorf("%s: %v", test.name, err)
			}
		})
	}
}

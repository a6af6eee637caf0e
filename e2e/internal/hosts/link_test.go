//go:build linux

package hosts

import (
	"testing"
	"time"
)

func TestPathTransmitsAtItsRateAndBoundsItsQueue(t *testing.T) {
	// A packet occupies this link for 1 ms, and the queue holds a round trip of 70 ms.
	link := Link{Rate: 12 * Mbit, Delay: 35 * time.Millisecond}
	var path pathState
	start := time.Now()

	var lastArrival time.Time
	for !path.isFull(link, start) {
		lastArrival = path.transmit(link, mtu, start)
	}

	const accepted = 71 // one packet in transmission, and 70 that wait
	if got, want := path.traffic.Bytes, int64(accepted*mtu); got != want {
		t.Errorf("the path accepted a burst of %d bytes, want %d", got, want)
	}
	if got, want := lastArrival.Sub(start), accepted*time.Millisecond+link.Delay; got != want {
		t.Errorf("the last packet arrives after %s, want %s", got, want)
	}
	if path.isFull(link, start.Add(time.Millisecond)) {
		t.Error("the queue is still full after a packet has left it")
	}

	// An idle link saves no credit for later bursts.
	later := start.Add(time.Minute)
	if got, want := path.transmit(link, mtu, later).Sub(later), time.Millisecond+link.Delay; got != want {
		t.Errorf("a packet on the idle link arrives after %s, want %s", got, want)
	}
}

package transport

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/proptest"
)

// After any sequence of disconnects and lost frames, a drained window admits an oversized message
// and then enforces its limit.
func TestWindowRecoversAfterReset(t *testing.T) {
	proptest.Check(t, longtest.Size(25, 100), func(t *rapid.T) {
		var w Window
		var box receiveWindow
		w.init(minWindow)
		type sent struct {
			session uint64
			n       int
		}
		var waiting []int // acquired but not yet framed
		var inFlight []sent
		inSession := 0
		receive := func() {
			f := inFlight[0]
			inFlight = inFlight[1:]
			if f.session == w.Session() {
				inSession -= f.n
			}
			if box.acceptSession(f.session) && box.addReceived(f.n) {
				w.ApplyCredit(Credit{Session: f.session, Received: box.received})
			}
		}
		pack := func() {
			for _, n := range waiting {
				inFlight = append(inFlight, sent{w.Session(), n})
				inSession += n
			}
			waiting = nil
		}
		t.Repeat(map[string]func(*rapid.T){
			"send": func(t *rapid.T) {
				n := rapid.IntRange(1, 2*minWindow).Draw(t, "bytes")
				if w.tryAcquire(n) {
					waiting = append(waiting, n)
				}
			},
			"pack": func(*rapid.T) { pack() },
			"receive": func(t *rapid.T) {
				if len(inFlight) > 0 {
					receive()
				}
			},
			"the connection ends": func(*rapid.T) {
				w.Reset()
				inSession = 0
				if len(inFlight) > 0 && rapid.Bool().Draw(t, "lost") {
					inFlight = nil
				}
			},
			"the process ends": func(*rapid.T) {
				w = Window{}
				w.init(minWindow)
				inFlight, waiting, inSession = nil, nil, 0
			},
		})
		pack()
		for len(inFlight) > 0 {
			receive()
		}
		if !w.tryAcquire(10 * minWindow) {
			t.Fatalf("drained window is still full: %d sent, %d acknowledged", w.sent, w.acked)
		}
		if w.tryAcquire(minWindow) {
			t.Fatal("full window admitted a message")
		}
	})
}

// An entry larger than the window is admitted even if the window never drains completely.
func TestWindowDoesNotStarveLargeMessage(t *testing.T) {
	var w Window
	w.init(16 << 20)
	const small = 1 << 20
	var inFlight []int
	passed := false
	for round := range 1000 {
		for w.tryAcquire(small) {
			inFlight = append(inFlight, small)
		}
		for range 1 + round%12 { // Grant partial credit only.
			if len(inFlight) > 1 {
				w.ApplyCredit(Credit{Session: w.Session(), Received: w.acked + int64(inFlight[0])})
				inFlight = inFlight[1:]
			}
		}
		if w.tryAcquire(storage.MaxEntryBytes) {
			passed = true
			break
		}
	}
	if !passed {
		t.Fatal("maximum-size entry was starved")
	}
	if w.tryAcquire(small) {
		t.Fatal("full window admitted a message")
	}
	if total := w.InFlightBytes(); total > maxMessage {
		t.Fatalf("%d in-flight bytes exceed the gRPC message limit", total)
	}
	var idle Window
	if idle.init(64 << 20); idle.tryAcquire(maxMessage) {
		t.Fatal("window admitted a message that exceeds the frame limit")
	}
}

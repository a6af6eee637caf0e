package transport

import (
	"fmt"
	"log/slog"
	"testing"

	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

func (n *nodeProcess) goroutineCount() (count int) {
	n.t.Helper()
	fmt.Sscan(n.runCommand("routines"), &count)
	return count
}

// A canceled RPC must not execute later, because the caller may already have retried on another
// node.
func TestCanceledRPCIsNotSent(t *testing.T) {
	a := startNode(t, 1, 0)
	b := &nodeProcess{t: t, id: 2, address: Address{freePort(t), freePort(t)}}
	for range 5 {
		if got := a.runCommand("askat %s echo 10 50", b.address.Control); got != "timeout" {
			t.Fatal(got)
		}
	}
	b.run()
	t.Cleanup(b.kill)
	// Delivery is ordered, so any canceled requests would arrive first.
	if got := a.runCommand("askat %s echo 10", b.address.Control); got != "ok" {
		t.Fatal(got)
	}
	if got := b.runCommand("asked"); got != "1" {
		t.Errorf("got %s requests, want 1", got)
	}
}

func TestCallAddressTimeoutStopsDialing(t *testing.T) {
	a := startNode(t, 1, 0)
	before := a.goroutineCount()
	for range 5 {
		if got := a.runCommand("askat %s echo 10 50", freePort(t)); got != "timeout" {
			t.Fatal(got)
		}
	}
	polltest.Until(t, "node a stops dialing", func() bool { return a.goroutineCount() <= before })
}

// A peer with one-way connectivity pings indefinitely, so its pongs must not accumulate.
func TestOnePongWaitsForAConnection(t *testing.T) {
	a, b := startNode(t, 1, 0), startNode(t, 2, 0)
	restarted := &nodeProcess{t: t, id: 2, address: Address{freePort(t), freePort(t)}, initialPeers: []*nodeProcess{a}}
	b.runCommand("pings %s 100 %s", a.address.Control, restarted.address.Control)
	// Success implies that a processed the pings.
	if got := b.runCommand("askat %s echo 10", a.address.Control); got != "ok" {
		t.Fatal(got)
	}
	b.kill()
	restarted.run()
	t.Cleanup(restarted.kill)
	polltest.Until(t, "a responds", func() bool { return restarted.runCommand("ask 1 echo 10 1000") == "ok" })
	var received, sent, bytes int
	fmt.Sscan(restarted.runCommand("exchanged 1 control"), &sent, &bytes, &received)
	if received > sent+1 {
		t.Errorf("received %d frames after sending %d, want at most one extra", received, sent)
	}
}

// A restarted node can receive responses to its previous process's RPCs.
func TestRPCIDsDifferAcrossRestarts(t *testing.T) {
	var ids [2]uint64
	for i := range ids {
		at := Address{"127.0.0.1:0", "127.0.0.1:0"}
		r, err := New(Options{Self: 1, Listen: at, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		ids[i], _, _ = r.calls.registerCall(2)
		r.Stop()
	}
	if ids[0] == ids[1] {
		t.Errorf("both transports started with RPC ID %d", ids[0])
	}
}

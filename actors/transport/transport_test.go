package transport

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

const mebi = 1 << 20

func TestPeersConnectRegardlessOfStartOrder(t *testing.T) {
	a := startNode(t, 1, 0)
	b := &nodeProcess{t: t, id: 2, address: Address{freePort(t), freePort(t)}}
	a.addPeer(b) // not started yet
	polltest.Until(t, "a reports b as down", func() bool {
		return strings.HasPrefix(a.runCommand("ask 2 echo 1 50"), "error") || !a.isConnectedTo(b)
	})
	b.run()
	t.Cleanup(b.kill)
	b.addPeer(a)
	awaitConnected(t, a, b)
}

func TestMessagesArriveInOrder(t *testing.T) {
	a, b := startPair(t, 0)
	for _, c := range []struct {
		class       string
		count, size int
	}{
		{"control", 10_000, 0}, {"bulk", 10_000, 100}, {"bulk", 1, 5 * mebi}, {"bulk", 2, 8 * mebi},
		{"bulk", 200, 64 << 10}, {"bulk", 500, 1500}, {"bulk", 100, 130_000}, {"bulk", 300, 20_000},
	} {
		before, _ := b.received(a, c.class)
		if dropped := a.send(b, c.class, c.count, c.size); dropped > 0 {
			t.Fatalf("%+v: %d were dropped", c, dropped)
		}
		polltest.Until(t, fmt.Sprintf("%+v arrived", c), func() bool {
			n, _ := b.received(a, c.class)
			return n == before+c.count
		})
	}
}

// Both peers count all frames, including responses and pings.
func TestTrafficStatsMatchOnBothPeers(t *testing.T) {
	a, b := startPair(t, 0)
	sendUntilDelivered(t, a, b, 20, 1000)
	for range 50 {
		if got := a.runCommand("ask 2 echo 1000") + a.runCommand("askat %s echo 1000",
			b.address.Control); got != "okok" {
			t.Fatal(got)
		}
	}
	counted := func(n, with *nodeProcess, class string) (sent, received [2]int) {
		fmt.Sscan(n.runCommand("exchanged %d %s", with.id, class), &sent[0], &sent[1], &received[0], &received[1])
		return sent, received
	}
	for _, class := range []string{"control", "bulk"} {
		for _, direction := range [][2]*nodeProcess{{a, b}, {b, a}} {
			from, to := direction[0], direction[1]
			sentBefore, _ := counted(from, to, class)
			polltest.Until(t,
				fmt.Sprintf("node %d counts the traffic from node %d in class %s", to.id, from.id, class), func() bool {
					_, received := counted(to, from, class)
					if sentAfter, _ := counted(from, to, class); received[0] > sentAfter[0] ||
						received[1] > sentAfter[1] {
						t.Fatalf("class %s: node %d received %v frames and bytes, but node %d sent %v",
							class, to.id, received, from.id, sentAfter)
					}
					return received[0] >= sentBefore[0] && received[1] >= sentBefore[1]
				})
		}
	}
}

func TestCall(t *testing.T) {
	a, b := startPair(t, 0)
	for _, c := range []struct{ command, want string }{
		{"ask 2 echo 0", "ok"},
		{"ask 2 echo 4194304", "ok"},
		{"ask 2 refuse 10", "refused not here"},
		{"ask 2 nothing 10 50", "timeout"},
		{"ask 2 late 10 50", "timeout"},
		{"ask 2 late 10", "ok"},
		{"ask 9 echo 10", "error"},
	} {
		if got := a.runCommand("%s", c.command); !strings.HasPrefix(got, c.want) {
			t.Errorf("%s: %s, want %s", c.command, got, c.want)
		}
	}
	for _, c := range []struct{ command, want string }{
		{"askat " + b.address.Control + " echo 100", "ok"},
		{"askat " + b.address.Control + " refuse 100", "refused not here"},
		{"askat " + freePort(t) + " echo 100 50", "timeout"},
	} {
		if got := a.runCommand("%s", c.command); !strings.HasPrefix(got, c.want) {
			t.Errorf("%s: %s, want %s", c.command, got, c.want)
		}
	}
	if got := b.runCommand("ask 1 echo 100"); got != "ok" {
		t.Errorf("reverse RPC: got %s, want ok", got)
	}
}

// A full window admits no entries until the peer grants credit.
func TestWindowLimitsInFlightBytes(t *testing.T) {
	longtest.Require(t)
	const window = 4 * mebi
	a, b := startPair(t, window)
	b.signal(syscall.SIGSTOP)
	dropped := a.send(b, "bulk", 100, mebi)
	if accepted := 100 - dropped; accepted < 3 || accepted > 4 {
		t.Errorf("4 MiB window accepted %d MiB, want 3 or 4", accepted)
	}
	b.signal(syscall.SIGCONT)
	sendUntilDelivered(t, a, b, 100, mebi)
}

// sendUntilDelivered sends bulk messages until count have arrived. It fails if the window leaks
// capacity or stalls.
func sendUntilDelivered(t *testing.T, a, b *nodeProcess, count, size int) {
	t.Helper()
	sendClassUntilDelivered(t, "bulk", a, b, count, size)
}

func sendClassUntilDelivered(t *testing.T, class string, a, b *nodeProcess, count, size int) {
	t.Helper()
	before, _ := b.received(a, class)
	for arrived := before; arrived < before+count; {
		// Use a per-message timeout to tolerate slow machines.
		polltest.Until(t, fmt.Sprintf("next of %d messages of %d bytes arrives (%d received)",
			count, size, arrived-before), func() bool {
			a.send(b, class, 1, size)
			n, _ := b.received(a, class)
			more := n > arrived
			arrived = n
			return more
		})
	}
}

// Chunks and notifications consume and regain window capacity.
func TestOneWayMessagesUseFlowControl(t *testing.T) {
	longtest.Require(t)
	a, b := startPair(t, 4*mebi)
	b.signal(syscall.SIGSTOP)
	if accepted := 100 - a.send(b, "carry", 100, mebi); accepted < 3 || accepted > 4 {
		t.Errorf("4 MiB window accepted %d MiB, want 3 or 4", accepted)
	}
	b.signal(syscall.SIGCONT)
	sendClassUntilDelivered(t, "carry", a, b, 50, mebi)
	sendClassUntilDelivered(t, "tell", a, b, 50, 100)
	sendUntilDelivered(t, a, b, 50, mebi)
}

// Messages from an unknown peer are delivered without credit. The sender's windows reset once the
// receiver adds it.
func TestWindowResetsWhenReceiverAddsPeer(t *testing.T) {
	longtest.Require(t)
	a, b := startNode(t, 1, 4*mebi), startNode(t, 2, 4*mebi)
	a.addPeer(b)
	polltest.Until(t, "a connects to b", func() bool { return a.isConnectedTo(b) })
	a.send(b, "bulk", 100, mebi)
	b.addPeer(a)
	awaitConnected(t, a, b)
	sendUntilDelivered(t, a, b, 50, mebi)
}

func TestReconnectAfterPeerKill(t *testing.T) {
	longtest.Require(t)
	a, b := startPair(t, 4*mebi)
	for range 3 {
		sendUntilDelivered(t, a, b, 20, mebi)
		sendUntilDelivered(t, b, a, 20, mebi)
		b.kill()
		polltest.Until(t, "a detects that b is down", func() bool { return !a.isConnectedTo(b) })
		if dropped := a.send(b, "control", 10, 0); dropped != 10 {
			t.Errorf("got %d Unreachable reports, want 10", dropped)
		}
		b.run()
		b.addPeer(a)
		awaitConnected(t, a, b)
		sendUntilDelivered(t, a, b, 20, mebi)
	}
}

func TestReconnectToPausedPeer(t *testing.T) {
	longtest.Require(t)
	a, b := startPair(t, 0)
	b.signal(syscall.SIGSTOP)
	a.runCommand("reconnect 2")
	polltest.Until(t, "a closes its connection", func() bool { return !a.isConnectedTo(b) })
	b.signal(syscall.SIGCONT)
	awaitConnected(t, a, b)
	sendUntilDelivered(t, a, b, 50, mebi)
}

func TestRemovePeer(t *testing.T) {
	a, b := startPair(t, 0)
	a.runCommand("forget 2")
	if got := a.runCommand("ask 2 echo 1 100"); !strings.HasPrefix(got, "error") {
		t.Errorf("RPC to removed peer: got %s, want an error", got)
	}
	if dropped := a.send(b, "bulk", 1, 1); dropped != 1 {
		t.Error("message to removed peer was not reported as unreachable")
	}
	a.addPeer(b)
	awaitConnected(t, a, b)
	sendUntilDelivered(t, a, b, 100, mebi)
}

// Changing a peer's stale address must not disconnect the peer that now uses it.
func TestRemovePeerPreservesSharedAddress(t *testing.T) {
	a, b := startPair(t, 0)
	lost := &nodeProcess{t: t, id: 9, address: b.address}
	for range 3 {
		a.addPeer(lost)
		a.addPeer(&nodeProcess{t: t, id: 9, address: Address{freePort(t), freePort(t)}})
		sendUntilDelivered(t, a, b, 20, 1000)
	}
	if got := a.runCommand("up 2"); got != "true 1 0" {
		t.Errorf("state, connects, disconnects = %s, want true 1 0", got)
	}
}

// A second process with a peer's ID must not disconnect the peer.
func TestPingFromCloneDoesNotResetPeer(t *testing.T) {
	a, b := startPair(t, 0)
	clone := startNode(t, b.id, 0)

	clone.addPeer(a)
	polltest.Until(t, "the clone receives a pong", func() bool { return clone.isConnectedTo(a) })
	sendUntilDelivered(t, a, b, 20, 1000)

	if got := a.runCommand("up 2"); got != "true 1 0" {
		t.Errorf("state, connects, disconnects = %s, want true 1 0", got)
	}
}

// A peer re-added over an existing connection must be pinged, although no connection event occurs.
func TestReaddedPeerComesUp(t *testing.T) {
	longtest.Require(t)
	a, b := startPair(t, 0)
	a.addPeer(&nodeProcess{t: t, id: 9, address: b.address}) // keeps the connection
	a.runCommand("forget 2")
	a.addPeer(b)
	awaitConnected(t, a, b)
	sendClassUntilDelivered(t, "tell", a, b, 20, 10)
}

// Protoactor alone would leak the goroutines that dial a peer that never starts.
func TestRemovePeerStopsDialing(t *testing.T) {
	a := startNode(t, 1, 0)
	routines := func() (n int) {
		fmt.Sscan(a.runCommand("routines"), &n)
		return n
	}
	before := routines()
	for id := range 5 {
		a.addPeer(&nodeProcess{t: t, id: 100 + id, address: Address{freePort(t), freePort(t)}})
	}
	polltest.Until(t, "node a starts dialing", func() bool { return routines() >= before+5 })
	for id := range 5 {
		a.runCommand("forget %d", 100+id)
	}
	polltest.Until(t, "node a stops dialing", func() bool { return routines() <= before })
}
